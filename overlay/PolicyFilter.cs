using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay;

/// <summary>Writes the two tables of a network's policy. They exist only while some mode is not open.</summary>
public static class PolicyFilter
{
    internal static readonly NfTable Bridged = new(NfFamily.Bridge, PolicyChains.TableName),
        Routed = Bridged with { Family = NfFamily.Inet };

    /// <summary>Writes empty tables into a scratch namespace.</summary>
    /// <exception cref="NetlinkException">The kernel lacks something that they need.</exception>
    public static void Probe(NfTables kernel)
    {
        RoutedPolicy.Build([]).Replace(kernel);
        BridgedPolicy.Build(default).Replace(kernel);
    }

    /// <summary>Compares the tables with the kernel. Call it before a container's port is up.</summary>
    /// <returns>False: the policy is to be enforced, and is not.</returns>
    internal static bool Apply(Reconciliation report, OverlayNetwork network, Action<Action<NfTables>> withKernel)
    {
        var isWritten = true;
        var isRead = report.Try(network.Name, "set the network policy", () => withKernel(kernel =>
        {
            // The bridged table hands refused frames to the routed one, and must never exist without it.
            if (network.Policy is not { } policy)
            {
                report.Remove(network.Name, kernel, Bridged);
                report.Remove(network.Name, kernel, Routed);
                return;
            }
            isWritten = Ensure(RoutedPolicy.Build(new[] { network.Subnet4, network.Subnet6 }.OfType<System.Net.IPNetwork>()),
                policy.RoutedElements) && Ensure(BridgedPolicy.Build(network.GatewayMac), policy.BridgedElements);

            // Only elements are changed where possible, which keeps the record and the expected replies.
            bool Ensure(OwnedTable table, HashSet<NfElement> elements) => table.Read(kernel)?.SetEquals(elements) == true
                || report.Repair(network.Name, $"set {table.Table}", () => table.Reconcile(kernel, _ => elements, write: true))
                || report.DryRun;
        }));
        return (isRead && isWritten) || network.Policy?.Enforces != true;
    }

    /// <summary>Writes a change without reading the tables.</summary>
    /// <returns>False: they have to be compared.</returns>
    internal static bool TryChange(PolicyConfig? before, PolicyConfig? after, NfTables kernel)
    {
        if (before is null || after is null)
            return before == after;
        try
        {
            Change(Routed, before.RoutedElements, after.RoutedElements);
            Change(Bridged, before.BridgedElements, after.BridgedElements);
            return true;
        }
        catch (NetlinkException)
        {
            return false;
        }

        void Change(NfTable table, HashSet<NfElement> old, HashSet<NfElement> wanted) => new OwnedTable(table)
            .Change(kernel, [.. wanted.Where(one => !old.Contains(one))], [.. old.Where(one => !wanted.Contains(one))]);
    }
}
