using System.Collections.Immutable;
using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// The floating VIP addresses that this daemon has on the host. nftables cannot tell them from the same address of another program, such
/// as keepalived, so the host's tables for published ports list them in a set. An address enters the set before it is added to its
/// interface, and leaves it after it was removed. Thread-safe.
/// </summary>
/// <param name="owner">See <see cref="IngressHost.Owner"/>.</param>
public sealed class HeldAddresses(string owner) : IDisposable
{
    internal const string SetName = "held";
    private readonly Lock _lock = new();
    private volatile ImmutableHashSet<IPAddress> _addresses = [];

    // Stays open: closing it after a transaction would block a takeover for an RCU grace period.
    private NfTables? _nft;

    internal ImmutableHashSet<IPAddress> Current => _addresses;

    /// <summary>Call in the host's network namespace. Costs nothing for addresses that are held already.</summary>
    public void Add(IEnumerable<IPAddress> addresses) => Change(addresses, isHeld: true);

    /// <summary>Call in the host's network namespace.</summary>
    public void Remove(IEnumerable<IPAddress> addresses) => Change(addresses, isHeld: false);

    public void Dispose() => _nft?.Dispose();

    /// <summary>Whether the kernel has the table, whichever addresses are held.</summary>
    internal static bool HasRules(NfTables nft, OwnedTable table) =>
        table.Read(nft)?.Where(element => element.Set != SetName).ToHashSet().SetEquals(table.Elements) == true;

    /// <summary>Compares a table, with the held addresses in its set, to the kernel's.</summary>
    /// <param name="write">Replace the kernel's table if it differs.</param>
    /// <returns>Whether it differed.</returns>
    internal bool Reconcile(NfTables nft, OwnedTable table, bool write)
    {
        // First without the lock, so that a takeover does not wait for a table that is in order.
        if (Filled(table).IsIn(nft))
            return false;
        lock (_lock)
        {
            var filled = Filled(table);
            if (filled.IsIn(nft))
                return false;
            if (write)
                filled.Replace(nft);
            return true;
        }
    }

    private OwnedTable Filled(OwnedTable table) => table.Sets.All(set => set.Name != SetName) ? table
        : table with { Elements = [.. table.Elements, .. Elements(_addresses, table.Table)] };

    private static List<NfElement> Elements(IEnumerable<IPAddress> addresses, NfTable table) =>
    [
        .. addresses.Where(address => IngressTables.FamilyOf(address) == table.Family)
            .Select(address => NfElement.Of(SetName, address.GetAddressBytes())),
    ];

    private void Change(IEnumerable<IPAddress> addresses, bool isHeld)
    {
        var changed = addresses.Where(address => _addresses.Contains(address) != isHeld).Distinct().ToList();
        if (changed.Count == 0)
            return;
        lock (_lock)
        {
            _addresses = isHeld ? _addresses.Union(changed) : _addresses.Except(changed);
            try
            {
                _nft ??= NfTables.Open();
                // The kernel's tables, because they may be an earlier process's that this one has not compared yet.
                foreach (var table in _nft.Tables().Select(info => info.Table)
                    .Where(table => table.Name.StartsWith(IngressTables.HostPrefix(owner), StringComparison.Ordinal)))
                {
                    if (Elements(changed, table) is [_, ..] elements && _nft.Sets(table).Exists(set => set.Set.Name == SetName))
                        new OwnedTable(table).Change(_nft, isHeld ? elements : [], isHeld ? [] : elements);
                }
            }
            catch (KernelException)
            {
                // Another program has changed the ruleset. The address must move anyway, and HostTables repairs the tables.
            }
        }
    }
}
