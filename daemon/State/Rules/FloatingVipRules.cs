using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which nodes take part in a floating VIP, and with which priority. Pure.</summary>
internal static class FloatingVipRules
{
    /// <summary>The longest a lease of the default profile or below lasts: what everything about an unknown lease waits out.</summary>
    public static readonly TimeSpan LongestTtl = TimeSpan.FromSeconds(10);

    /// <summary>With policy hold-all: the longest time a holder goes on without the registry.</summary>
    public static readonly TimeSpan MaxHold = TimeSpan.FromMinutes(10);

    /// <summary>In plain VRRP the owner takes new settings after the others have: by then it has, and an address that went is
    /// gone.</summary>
    public static readonly TimeSpan PlainChange = TimeSpan.FromSeconds(3);

    /// <summary>The nodes that may hold it, the highest priority first.</summary>
    public static IReadOnlyList<Node> Members(Snapshot snapshot, FloatingVip vip) =>
        [.. snapshot.Nodes.Values.Where(node => vip.PriorityOf(node) > 0).OrderByDescending(node => vip.PriorityOf(node))
            .ThenBy(node => node.Id, StringComparer.Ordinal)];

    public static List<IPAddress> AddressesOf(FloatingVip vip) => [.. vip.AllAddresses.Select(text => VirtualAddress.Parse(text).Address)];

    /// <summary>The VIPs of one lease set, in an order that is the same everywhere.</summary>
    public static IReadOnlyList<FloatingVip> OfSet(Snapshot snapshot, string set) => [.. snapshot.VipsOfSet(set)];

    /// <summary>The priorities as <c>--priority</c> takes them.</summary>
    public static IEnumerable<string> PrioritySpecs(Snapshot snapshot, FloatingVip vip)
    {
        foreach (var (name, priority) in ByName(snapshot, vip.Priorities).OrderByDescending(entry => entry.Value))
            yield return $"{name}={Names.Text(priority)}";
        if (vip.Priority > 0)
            yield return Names.Text(vip.Priority);
    }

    /// <summary>The nodes' own interfaces as <c>--node-interface</c> takes them.</summary>
    public static IEnumerable<string> InterfaceSpecs(Snapshot snapshot, FloatingVip vip) =>
        vip.NodeInterfaces is { } own ? ByName(snapshot, own).Select(entry => $"{entry.Name}={entry.Value}") : [];

    // The entries of current nodes, sorted by name.
    private static IEnumerable<(string Name, T Value)> ByName<T>(Snapshot snapshot, IReadOnlyDictionary<string, T> entries) => entries
        .Select(entry => (Node: snapshot.Nodes.GetValueOrDefault(entry.Key)
            ?? snapshot.Find(Kinds.Node, entry.Key).Candidates.FirstOrDefault(node => node.Name == entry.Key), entry.Value))
        .Where(entry => entry.Node is not null).Select(entry => (entry.Node!.Name, entry.Value))
        .OrderBy(entry => entry.Name, StringComparer.Ordinal);
}
