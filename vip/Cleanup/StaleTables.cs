using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Ingress;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Vip.Cleanup;

/// <summary>
/// Removes from the host the tables of fences and published ports that no daemon maintains. A saved ruleset brings them back: an expired
/// fence silences whichever VIP has that address now, and an old published port leads nowhere. Not thread-safe.
/// </summary>
/// <remarks>Several daemons may share a network namespace; each holds a <see cref="RuleClaim"/>.</remarks>
/// <param name="node">The short id in the names of this node's tables; null: the daemon is no member of a cluster.</param>
public sealed class StaleTables(string? node) : IDisposable
{
    // An abstract name has at most 107 octets, a table's name 255.
    private const int MaxOwnerLength = 64;
    private readonly RuleClaim _claim = new();

    /// <summary>
    /// In the calling thread's network namespace, removes the tables of nodes that do not run there, and this node's unused fences.
    /// <see cref="PublishedPorts"/> and <see cref="AcceptFilter"/> remove their own. From the first call on, other daemons leave this
    /// node's tables alone.
    /// </summary>
    /// <param name="gatesInUse">Names of this node's gates whose tables stay.</param>
    /// <returns>The tables removed.</returns>
    /// <exception cref="KernelException">The kernel refused.</exception>
    public IReadOnlyList<NfTable> Remove(IReadOnlyCollection<string> gatesInUse)
    {
        if (node is not null)
            _claim.Hold(node);
        using var nftables = NfTables.Open();
        var stale = nftables.Tables().Select(info => info.Table).Where(table => IsStale(table, gatesInUse)).ToList();
        stale.ForEach(table => OwnedTable.Remove(nftables, table));
        return stale;
    }

    public void Dispose() => _claim.Dispose();

    private bool IsStale(NfTable table, IReadOnlyCollection<string> gatesInUse)
    {
        // The balancer's tables have the prefix of the fence's, in the families ip and ip6.
        var isFilter = table.Name.StartsWith(AcceptFilter.TablePrefix, StringComparison.Ordinal);
        var fence = !isFilter && table.Family is NfFamily.Arp or NfFamily.Inet or NfFamily.Netdev;
        var prefix = isFilter ? AcceptFilter.TablePrefix : fence ? NftGate.TablePrefix : IngressTables.TablePrefix;
        if (!table.Name.StartsWith(prefix, StringComparison.Ordinal))
            return false;
        var name = table.Name[prefix.Length..];
        var owner = name.Split('-')[0];
        return owner == node ? fence && !gatesInUse.Contains(name) : owner.Length <= MaxOwnerLength && !RuleClaim.IsHeld(owner);
    }
}
