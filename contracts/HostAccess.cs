namespace OverlayNet.Contracts;

/// <summary>Reads which networks a node's own processes use even without a container there (the setting host.networks).</summary>
public static class HostAccess
{
    /// <summary>In the setting: every network that is not internal and does not overlap another.</summary>
    public const string All = "all";

    /// <summary>Among <see cref="Node.Features"/>: the node keeps its setting up to date, and forwards other hosts' traffic.</summary>
    public const string Feature = "host-networks";

    /// <summary>Null: the node runs an earlier release.</summary>
    public static IReadOnlyList<string>? SettingOf(Node node) => node.Features.Contains(Feature) ? node.HostNetworks : null;

    public static bool Lists(Node node, Network network) => SettingOf(node)?.Contains(network.Name) == true && network.Name != All;

    /// <summary>Whether the setting names the network or may cover it by <see cref="All"/>.</summary>
    public static bool Covers(Node node, Network network) =>
        Lists(node, network) || (!network.Internal && SettingOf(node)?.Contains(All) == true);
}
