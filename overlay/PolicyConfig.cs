using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>
/// A network's policy, in terms of identities. An identity is a node's number for the ends of connections that all rules treat alike.
/// </summary>
public sealed class PolicyConfig
{
    /// <summary>Of a container that this node does not know, or whose groups it does not know yet. In a permission: any source.</summary>
    public const uint Unknown = 0;

    /// <summary>The identities that the kernel assigns without a lookup, and the first of all others.</summary>
    public const uint Host = 1, Multicast = 2, FirstFree = 16;

    /// <summary>Another table of the network's namespace gives this mark to a packet that it will take for the node itself.</summary>
    public const uint ExemptMark = 0x64000000;

    /// <summary>Of the nodes' own links, without those of the ingress addresses.</summary>
    public required IReadOnlyList<MacAddress> NodeMacs { get; init; }

    public required IReadOnlyList<PolicyContainer> Containers { get; init; }

    /// <summary>Service VIPs and backends that are not containers. Protocol and port are 0 for all of an address.</summary>
    public required IReadOnlyList<(IPAddress Address, byte Protocol, ushort Port, uint Identity)> Servers { get; init; }

    /// <summary>The longest prefix counts. With both default routes, they cover every address.</summary>
    public required IReadOnlyList<(IPNetwork Range, uint Identity)> Outside { get; init; }

    /// <summary>The addresses among <see cref="Servers"/> that are outside, so that a permission for their range counts too.</summary>
    public required IReadOnlyList<IPAddress> ExternalAddresses { get; init; }

    /// <summary>The identities of servers to which a connection may leave the network.</summary>
    public required IReadOnlySet<uint> External { get; init; }

    public required IReadOnlyList<IPAddress> Vips { get; init; }

    public required IReadOnlySet<Permission> Permissions { get; init; }

    /// <summary>A connection to these needs a permission.</summary>
    public required IReadOnlySet<uint> EnforcedIngress { get; init; }

    /// <summary>A connection from these needs a permission to leave the network or to use a router.</summary>
    public required IReadOnlySet<uint> EnforcedEgress { get; init; }

    /// <summary>Connections from these to the outside are recorded. It includes <see cref="EnforcedEgress"/>.</summary>
    public required IReadOnlySet<uint> RecordedEgress { get; init; }

    /// <summary>For whoever reads the kernel's record: each identity's names, and the port that stands for its own unless 0.</summary>
    public required IReadOnlyDictionary<uint, (IReadOnlyList<string> Names, int Port)> Identities { get; init; }

    internal bool Enforces => EnforcedIngress.Count + EnforcedEgress.Count > 0;

    internal HashSet<NfElement> BridgedElements => field ??= [.. BridgedPolicy.Elements(this)];

    internal HashSet<NfElement> RoutedElements => field ??= [.. RoutedPolicy.Elements(this)];
}

/// <param name="Identity">Of packets with its MAC and one of its addresses.</param>
/// <param name="RoutedIdentity">Of all other packets with its MAC.</param>
public sealed record PolicyContainer(MacAddress Mac, IReadOnlyList<IPAddress> Addresses, uint Identity, uint RoutedIdentity, bool IsLocal);

/// <param name="From">An identity, or <see cref="PolicyConfig.Unknown"/> for every source that is not routed.</param>
/// <param name="Protocol">0, like the port: all. For other protocols than TCP and UDP, the port is 0.</param>
public readonly record struct Permission(uint From, uint To, byte Protocol, ushort Port);
