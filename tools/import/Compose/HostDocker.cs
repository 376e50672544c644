using OverlayNet.Contracts.Input;
using OverlayNet.Kernel;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

internal sealed record HostNetwork(string? Driver, bool IsInternal);

/// <summary>Settings of this host's Docker that change what a Compose file means.</summary>
/// <param name="Bridges">Docker's bridge networks by name, each with the address that it binds published ports to; null: all.</param>
/// <param name="DefaultBindAddress">The same for a new bridge network.</param>
internal sealed record HostDocker(IReadOnlyDictionary<string, string?> Bridges, string? DefaultBindAddress)
{
    public static readonly HostDocker None = new(new Dictionary<string, string?>(), null);

    /// <summary>Docker's own networks by name, without those of the cluster.</summary>
    public IReadOnlyDictionary<string, HostNetwork> Networks { get; init; } = new Dictionary<string, HostNetwork>();

    /// <param name="networks">The API's list of networks; null: Docker does not answer.</param>
    public static HostDocker Read(string? networks) => Of(networks, DockerdArguments(), ReadFile);

    /// <param name="arguments">Of dockerd.</param>
    /// <param name="read">Reads a file; null: it cannot be read.</param>
    public static HostDocker Of(string? networks, IReadOnlyList<string> arguments, Func<string, string?> read)
    {
        var own = Json(networks).OfType<ListNode>().SelectMany(list => list.Items).OfType<MapNode>()
            .Where(network =>
                network.Map("Labels")?.Entries.Any(label => label.Key.StartsWith("overlaynet.", StringComparison.Ordinal)) != true)
            .DistinctBy(network => network.Text("Name") ?? "").ToList();
        var bridges = own.Where(network => network.Text("Driver") == "bridge")
            .ToDictionary(network => network.Text("Name") ?? "", network => network.Map("Options")?.Text(SourceNetwork.BindAddressOption));
        var flag = Values(arguments, "--default-network-opt").Select(value => value.Split('='))
            .LastOrDefault(parts => parts is ["bridge", SourceNetwork.BindAddressOption, _])?[2];
        var settings = Json(read(Values(arguments, "--config-file").LastOrDefault("/etc/docker/daemon.json"))).FirstOrDefault() as MapNode;
        return new HostDocker(bridges, flag ?? settings?.Map("default-network-opts")?.Map("bridge")?.Text(SourceNetwork.BindAddressOption))
        {
            Networks = own.ToDictionary(network => network.Text("Name") ?? "",
                network => new HostNetwork(network.Text("Driver"), network.Text("Internal") == "true")),
        };
    }

    // Docker's API does not report these defaults.
    private static string[] DockerdArguments() => ProcessTable.All("comm")
        .Where(process => process.Content == "dockerd\n" && NamespaceKey.AreSame(ProcessTable.NetnsPath(process.Pid), "/proc/self/ns/net"))
        .Select(process => ProcessTable.Read(process.Pid, "cmdline")).FirstOrDefault()?.Split('\0') ?? [];

    private static IEnumerable<string> Values(IReadOnlyList<string> arguments, string option) =>
        arguments.Select((argument, index) => argument == option ? arguments.ElementAtOrDefault(index + 1)
            : argument.StartsWith($"{option}=", StringComparison.Ordinal) ? argument[(option.Length + 1)..] : null).OfType<string>();

    private static List<FileNode> Json(string? text) => text is null ? [] : JsonTree.Read("Docker", text, []);

    private static string? ReadFile(string path)
    {
        try
        {
            return TextFile.Read(path, InputLimit.ConfigurationBytes);
        }
        catch (InputException)
        {
            return null;
        }
    }
}
