using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>What to capture, by object; null where nothing was asked for.</summary>
internal sealed record CaptureTarget
{
    public string? Service { get; init; }
    public string? Endpoint { get; init; }
    public string? Network { get; init; }
    public string? Node { get; init; }
    public IPAddress? Vip { get; init; }
}

/// <summary>
/// Where on this node an object's packets can pass, in one state of the registry. It may include more than the object's packets, never
/// less: <see cref="Selection.Contains"/> decides about each.
/// </summary>
internal sealed record CaptureScope
{
    /// <summary>The network whose namespace is captured.</summary>
    public Network? Network { get; init; }

    /// <summary>Which links of that namespace: only these, or with null its containers' ports, VXLAN device and uplink.</summary>
    public IReadOnlyList<string>? OnlyLinks { get; init; }

    /// <summary>No packet between two of these addresses is wanted.</summary>
    public IReadOnlyList<IPAddress> Unrelated { get; init; } = [];

    /// <summary>VXLAN packets on the host and inside WireGuard are wanted: those of <see cref="Network"/>, or all without one.</summary>
    public bool HasVxlan { get; init; }

    /// <summary>The other packets on the host that are wanted, as a pcap-filter(7) expression; null: none.</summary>
    public string? HostFilter { get; init; }

    /// <summary><see cref="HostFilter"/> names one host, whose packets are all that is wanted.</summary>
    public bool IsOneHost { get; init; }

    /// <summary>A floating VIP's address, whose segment is captured in promiscuous mode.</summary>
    public IPAddress? SegmentAddress { get; init; }

    /// <summary>The interface to that segment, if the registry names one.</summary>
    public string? SegmentInterface { get; init; }

    /// <summary>The object is a missing endpoint. Any new container may turn out to be it, once its name is known.</summary>
    public bool AwaitsName { get; init; }

    /// <summary>Says which of the object's packets cannot be captured in this state.</summary>
    public Finding? Caveat { get; init; }

    /// <summary>The object, such as "service web", if it does not exist in this state.</summary>
    public string? Missing { get; init; }
}
