using System.Net.Sockets;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>The settings of a floating VIP that name nodes: priorities and interfaces. Pure.</summary>
internal static class VipMembers
{
    /// <exception cref="RegistryException">Names the field, its value and the remedy.</exception>
    public static FloatingVip Apply(Snapshot snapshot, FloatingVip vip, VipSpec spec, bool isNew)
    {
        if (isNew || spec.Priorities is not null)
            vip = WithPriorities(snapshot, vip, spec.Priorities ?? []);
        // A priority that followed from the labels follows their change too: removing them must not admit every node.
        else if (spec.NodeLabels is not null && (vip.Priority == 0 || vip.Priority == DefaultPriority(snapshot.Vips[vip.Id])))
            vip = vip with { Priority = DefaultPriority(vip) };
        if (isNew || (spec.Priorities ?? spec.NodeLabels ?? (object?)spec.EqualPriorities) is not null)
            CheckTies(snapshot, vip);
        if (spec.NodeInterfaces is { } interfaces)
            vip = WithInterfaces(snapshot, vip, interfaces);
        CheckVrid(snapshot, vip);
        return vip;
    }

    /// <summary>The floating VIPs that name a node by id, with its name instead, for a node that joins under that name.</summary>
    public static IEnumerable<FloatingVip> WithoutId(Snapshot snapshot, Node removed) => snapshot.Vips.Values
        .Where(vip => vip.Priorities.ContainsKey(removed.Id) || vip.NodeInterfaces?.ContainsKey(removed.Id) == true)
        .Select(vip => vip with
        {
            Priorities = Rekey(vip.Priorities, removed),
            NodeInterfaces = vip.NodeInterfaces is null ? null : Rekey(vip.NodeInterfaces, removed),
        });

    private static Dictionary<string, T> Rekey<T>(IReadOnlyDictionary<string, T> entries, Node node)
    {
        var copy = entries.ToDictionary();
        if (copy.Remove(node.Id, out var value))
            copy[node.Name] = value;
        return copy;
    }

    // Naming nodes means only these nodes, unless labels select others.
    private static int DefaultPriority(FloatingVip vip) =>
        vip.Priorities.Count > 0 && vip.NodeLabels.Count == 0 ? 0 : VipOptions.Set.Defaults.Priority;

    private static FloatingVip WithPriorities(Snapshot snapshot, FloatingVip vip, IReadOnlyList<string> specs)
    {
        var own = new Dictionary<string, int>();
        int? common = null;
        foreach (var (name, priority) in specs.Select(VipSettings.Priority))
        {
            if (name is null)
            {
                common = priority;
                continue;
            }
            var node = Resolve.Node(snapshot, name);
            if (priority > 0)
                RefuseWitness(node, "priorities");
            if (!own.TryAdd(node.Id, priority))
                throw Refuse.Invalid("duplicate-priority", "priorities", name, "the node is named twice", "name each node once");
        }
        vip = vip with { Priorities = own };
        return vip with { Priority = common ?? DefaultPriority(vip) };
    }

    private static void CheckTies(Snapshot snapshot, FloatingVip vip)
    {
        if (vip.EqualPriorities)
            return;
        var members = FloatingVipRules.Members(snapshot, vip);
        var named = members.Where(node => vip.Priorities.ContainsKey(node.Id) || vip.Priorities.ContainsKey(node.Name));
        if (Tie(named) is { } equal)
            throw Refuse.Invalid("equal-priority", "priorities", Names.Text(equal.Key),
                $"nodes {string.Join(" and ", equal.Select(node => node.Name).Order(StringComparer.Ordinal))} have the same priority",
                "give each node a different priority, or add --equal-priorities");
        if (vip.Mode == FloatingVipMode.Vrrp && Tie(members) is { } tie)
            throw Refuse.Invalid("equal-priority", "priorities", Names.Text(tie.Key),
                $"nodes {string.Join(" and ", tie.Select(node => node.Name))} have the same priority, " +
                    "so in plain VRRP the higher IP address would win",
                "give each node a different priority: --priority NODE=N; or add --equal-priorities");

        IGrouping<int, Node>? Tie(IEnumerable<Node> nodes) =>
            nodes.GroupBy(node => vip.PriorityOf(node)).FirstOrDefault(group => group.Count() > 1);
    }

    private static FloatingVip WithInterfaces(Snapshot snapshot, FloatingVip vip, IReadOnlyList<string> specs)
    {
        var own = new Dictionary<string, string>();
        foreach (var spec in specs)
        {
            if (spec.Split('=', 2) is not [{ Length: > 0 } name, var link])
                throw Refuse.Invalid("invalid-field", "nodeInterfaces", spec, "expected NODE=NAME", "write it as node2=ens18");
            var node = Resolve.Node(snapshot, name);
            RefuseWitness(node, "nodeInterfaces");
            if (!own.TryAdd(node.Id, Names.Interface(link)))
                throw Refuse.Invalid("invalid-field", "nodeInterfaces", name, "the node is named twice", "name each node once");
        }
        return vip with { NodeInterfaces = own.Count == 0 ? null : own };
    }

    /// <summary>Whether two floating VIPs have a virtual router with the same VRID. IPv4 and IPv6 each have their own VRIDs.</summary>
    public static bool ShareVrid(FloatingVip one, FloatingVip other) => one.Id != other.Id && one.Vrid == other.Vrid
        && new[] { AddressFamily.InterNetwork, AddressFamily.InterNetworkV6 }.Any(
            family => one.HasFamily(family) && other.HasFamily(family));

    // Floating VIPs with the same --interface are compared when the VRID is claimed.
    private static void CheckVrid(Snapshot snapshot, FloatingVip vip)
    {
        foreach (var other in snapshot.VipsWithVridOf(vip).Where(other => ShareVrid(vip, other) && other.Interface != vip.Interface))
        {
            if (FloatingVipRules.Members(snapshot, vip).Intersect(FloatingVipRules.Members(snapshot, other))
                .FirstOrDefault(node => vip.InterfaceOn(node) == other.InterfaceOn(node)) is { } node)
                throw Refuse.Conflict("vrid-taken", "vrid", Names.Text(vip.Vrid),
                    $"floating VIP '{other.Name}' already uses this VRID on {vip.InterfaceOn(node)} of node '{node.Name}'",
                    "choose another --vrid");
        }
    }

    private static void RefuseWitness(Node node, string field)
    {
        if (node.Witness)
            throw Refuse.Invalid("witness", field, node.Name, "this node is a witness, which cannot hold a floating VIP",
                "name only the other nodes");
    }
}
