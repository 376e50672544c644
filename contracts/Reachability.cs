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
