using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Vip.Vrrp;

/// <summary>A virtual address at which the host's own sockets must not answer.</summary>
/// <param name="Interface">Has the address. The same link-local address on another interface is not affected.</param>
public sealed record FilteredAddress(IPAddress Address, string Interface);

/// <summary>The host's table for virtual routers whose Accept_Mode is false (RFC 9568 section 6.4.3). Not thread-safe.</summary>
/// <param name="node">The short id in the names of this node's tables.</param>
public sealed class AcceptFilter(string node)
{
    internal const string TablePrefix = "overlaynet-noaccept-";
    private const byte Icmp6 = 58, NeighbourSolicitation = 135, NeighbourAdvertisement = 136, ReplyDirection = 1;
    private readonly NfTable _table = new(NfFamily.Inet, TablePrefix + node);
    private bool _isCurrent;

    /// <summary>What was applied last.</summary>
    public IReadOnlyList<FilteredAddress> Addresses { get; private set; } = [];

    /// <summary>The ruleset may have changed, so the next <see cref="Apply"/> compares with the kernel.</summary>
    public void Invalidate() => _isCurrent = false;

    /// <summary>Filters exactly these addresses in the calling thread's network namespace.</summary>
    /// <exception cref="KernelException">The kernel refused.</exception>
    public void Apply(IReadOnlyList<FilteredAddress> addresses)
    {
        if (_isCurrent && addresses.SequenceEqual(Addresses))
            return;
        using var nft = NfTables.Open();
        if (addresses.Count > 0 && Build(addresses) is var table && !table.IsIn(nft))
            table.Replace(nft);
        else if (addresses.Count == 0 && OwnedTable.Exists(nft, _table))
            OwnedTable.Remove(nft, _table);
        (Addresses, _isCurrent) = (addresses, true);
    }

    private OwnedTable Build(IReadOnlyList<FilteredAddress> addresses) => new OwnedTable(_table, "overlaynet").With(
        NfChain.Base("input", "filter", NfHook.Input, NfPriority.Filter - 1),
        [
            ("neighbour solicitations", AcceptIcmp6(NeighbourSolicitation)),
            ("neighbour advertisements", AcceptIcmp6(NeighbourAdvertisement)),
            // The kernel may choose a virtual address as the source of the host's own connections.
            ("replies", new NfExpressions().Ct(NfCt.Direction, 0).Compare(NfCompare.Equal, 0, [ReplyDirection]).Verdict(NfVerdict.Accept)),
            .. addresses.Select(address => ("no-accept", Drop(address))),
        ]);

    private static NfExpressions AcceptIcmp6(byte type) => new NfExpressions().MatchL4Protocol(Icmp6)
        .Payload(NfPayloadBase.Transport, 0, 1, 0).Compare(NfCompare.Equal, 0, [type]).Verdict(NfVerdict.Accept);

    private static NfExpressions Drop(FilteredAddress filtered)
    {
        var address = filtered.Address;
        var rule = address.IsIPv6LinkLocal ? new NfExpressions().MatchInputInterface(filtered.Interface) : new NfExpressions();
        return rule.MatchFamily(IngressTables.FamilyOf(address))
            .MatchDestination(NetworkPrefix.Only(address)).Counter().Verdict(NfVerdict.Drop);
    }
}
