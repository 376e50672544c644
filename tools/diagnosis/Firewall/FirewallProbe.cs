using System.Net;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>A packet of any client's connection, and the chains that it has to pass.</summary>
/// <param name="Hook">As nft names it.</param>
internal sealed record FirewallProbe(Ruleset Ruleset, FilteredPacket Packet, string Hook)
{
    /// <summary>The client is the packet's destination instead of its source.</summary>
    public bool IsReply { get; init; }

    /// <summary>The packet fails if it is exempted from connection tracking, instead of if it is dropped.</summary>
    public bool ChecksTracking { get; init; }

    /// <summary>The packet fails only if it is sure to be dropped.</summary>
    public bool IsLenient { get; init; }

    /// <summary>Chains that come earlier do not count.</summary>
    public int MinPriority { get; init; } = int.MinValue;

    public FirewallProbe For(IPAddress client) =>
        this with { Packet = IsReply ? Packet with { Destination = client } : Packet with { Source = client } };
}
