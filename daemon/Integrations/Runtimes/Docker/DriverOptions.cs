using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// What a container says of its endpoint: by <c>--network name=N,driver-opt=KEY=VALUE</c> (or <c>driver_opts</c> in a compose
/// file), or by container labels of the same keys. Kept as labels of the endpoint, so that they outlast the daemon.
/// </summary>
internal sealed record DriverOptions
{
    public const string ServiceKey = "overlaynet.service",
        AliasKey = "overlaynet.alias", NameKey = "overlaynet.name", WeightKey = "overlaynet.weight";
    public static readonly string[] Keys = [ServiceKey, AliasKey, NameKey, WeightKey, PolicyNames.GroupLabel];

    public string? Service { get; init; }
    public string? Name { get; init; }
    public List<string>? Aliases { get; init; }
    public int? Weight { get; init; }

    /// <param name="sources">For each key, the first source that has it wins.</param>
    /// <exception cref="RegistryException">A value is invalid.</exception>
    public static DriverOptions From(params IReadOnlyDictionary<string, string>[] sources)
    {
        var weight = Text(WeightKey);
        Names.CheckGroups(Text(PolicyNames.GroupLabel));
        return new DriverOptions
        {
            Service = Text(ServiceKey),
            Name = Text(NameKey) is { } name ? Names.Label(NameKey, name) : null,
            Aliases = Text(AliasKey) is { } aliases
                ? [.. Names.Labels(AliasKey, aliases.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))]
                : null,
            Weight = weight is null ? null
                : int.TryParse(weight, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? Names.Weight(number)
                : throw Refuse.Invalid("invalid-weight", WeightKey, weight, "the weight is not a number", "use 0 (drain) to 65535"),
        };

        string? Text(string key) => sources.Select(source => source.GetValueOrDefault(key)).FirstOrDefault(text => text is { Length: > 0 });
    }
}
