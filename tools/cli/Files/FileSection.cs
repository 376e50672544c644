using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Files;

/// <summary>A section of a file: its objects are read by the command that makes one, so that both have the same words and the same
/// rules.</summary>
/// <param name="Key">networks, services or vips.</param>
/// <param name="Kind">network, service or vip.</param>
internal sealed record FileSection(string Key, string Kind, CliCommand Create, Func<object, WantedObject> Wanted)
{
    /// <summary>The flags by their key in a file.</summary>
    public IReadOnlyDictionary<string, Option> Options { get; } =
        Create.Creates!.Value.Flags.All.ToDictionary(one => one.Option.Key, one => one.Flag);

    /// <param name="root">The program with all its commands.</param>
    public static IReadOnlyList<FileSection> All(Command root)
    {
        CliCommand Create(string kind) =>
            (CliCommand)root.Subcommands.Single(command => command.Name == kind).Subcommands.Single(verb => verb.Name == "create");
        return
        [
            new("networks", "network", Create("network"), request => new WantedObject { Network = (NetworkCreateRequest)request }),
            new("services", "service", Create("service"), request => new WantedObject { Service = (ServiceCreateRequest)request }),
            new("vips", "vip", Create("floating-vip"), request => new WantedObject { Vip = (VipCreateRequest)request }),
        ];
    }

    /// <summary>The option that a key stands for, be it in the plural or not.</summary>
    public Option? Find(string key) => Options.GetValueOrDefault(key) ?? Options.Values.FirstOrDefault(option => option.Name == $"--{key}");

    /// <summary>Only for such a list does an empty one differ from none.</summary>
    public bool KeepsIfOmitted(Option list) =>
        Create.Creates!.Value.Flags.All.Any(one => one.Flag == list && one.Option is { IsAllocated: true, Type: OptionType.List });

    /// <summary>It may be given several times.</summary>
    public static bool IsList(Option option) => option.ValueType == typeof(string[]);

    public static bool IsSwitch(Option option) => option.ValueType == typeof(bool?);

    /// <summary>Its values are <c>KEY=VALUE</c>, with or without a key.</summary>
    public static bool IsNamed(Option option) =>
        IsList(option) && option.HelpName?.Split(',')[0].Contains('=', StringComparison.Ordinal) == true;
}
