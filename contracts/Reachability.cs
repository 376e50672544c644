using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>What passes on the overlay path from one node to another and back, the best first.</summary>
[JsonConverter(typeof(CamelCaseEnumConverter<PathState>))]
public enum PathState
{
    Up,

    /// <summary>Small packets pass, and those of the network's MTU do not.</summary>
    SmallPackets,
    Down,
}

/// <summary>An overlay path to another node that is not <see cref="PathState.Up"/>.</summary>
/// <param name="Node">The other node's name.</param>
/// <param name="Encrypted">It is the WireGuard path that encrypted networks share, not the VXLAN path of the others.</param>
public sealed record BrokenPath(string Node, bool Encrypted, PathState State);

/// <summary>What one node last told the managers about its overlay paths.</summary>
/// <param name="Reports">False: nothing is known, because it sends no heartbeats, is starting, or is of a release without probes.</param>
/// <param name="BrokenPaths">A node probes only the nodes with containers in its networks, so other paths need not work.</param>
public sealed record ReachabilityRow(string Node, bool Reports, IReadOnlyList<BrokenPath> BrokenPaths);
