using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>Finds every single node whose loss would drop a floating VIP. Pure.</summary>
internal static class VipRisks
{
    public static List<VipRisk> Of(Snapshot snapshot, FloatingVip vip)
    {
        var members = FloatingVipRules.Members(snapshot, vip).OrderBy(node => node.Name, StringComparer.Ordinal).ToList();
        return [.. OfMembers(snapshot, vip, members), .. OfManagers(snapshot, vip, members), .. OfBackends(snapshot, vip)];
    }

    /// <summary>Whether every member has said that it cannot hold a fenced floating VIP, or cannot renew a lease.</summary>
    public static bool HasNoCandidate(Snapshot snapshot, FloatingVip vip) => FloatingVipRules.Members(snapshot, vip).All(
        node => VipMemberReport.Of(node, vip) is { Ineligible: true }
            || (node.State != NodeState.Ready && vip.StoreLoss == StoreLoss.Release));

    private static IEnumerable<VipRisk> OfMembers(Snapshot snapshot, FloatingVip vip, List<Node> members)
    {
        // The floating VIPs of a sync group move together, so a node needs the networks of all of them.
        var networks = FloatingVipRules.OfSet(snapshot, vip.LeaseSet).SelectMany(one => ServicesOf(snapshot, one))
            .Select(service => snapshot.Networks[service.NetworkId]).DistinctBy(network => network.Id).ToList();
        bool IsEligible(Node node) => ObstacleOf(snapshot, vip, networks, node) is null;
        // A partner outside the cluster can take the address as well.
        if (vip.Partners.Count > 0 || members.Where(IsEligible).Take(2).ToList() is not [var only])
            yield break;
        var obstacles = members.Select(node => ObstacleOf(snapshot, vip, networks, node)).OfType<Obstacle>().ToList();
        yield return obstacles is [var first, ..]
            ? Risk([only], $"no other node can hold the floating VIP now ({Some(obstacles.Select(one => one.Problem))})", first.Remedy)
            : Risk([only], "it is the only node that may hold the floating VIP", HowToAddMember(snapshot, vip));
    }

    private static string HowToAddMember(Snapshot snapshot, FloatingVip vip) =>
        !snapshot.DataNodes.Skip(1).Any()
            ? "join a second host to the cluster, and give it a priority with 'overlaynet floating-vip update --priority'"
        : vip is { Priority: > 0, NodeLabels.Count: > 0 }
            ? $"give a second node the labels {string.Join(", ", vip.NodeLabels.Select(label => $"{label.Key}={label.Value}"))} " +
                "with 'overlaynet node update --label-add'"
        : $"give a second node a priority: overlaynet floating-vip update --priority-add NODE=N {vip.Name}";

    /// <returns>Null: the member could hold the floating VIP.</returns>
    private static Obstacle? ObstacleOf(Snapshot snapshot, FloatingVip vip, List<Network> networks, Node node) =>
        node.State != NodeState.Ready ? new($"{node.Name} is unreachable", $"bring {node.Name} back")
        : node.Availability == NodeAvailability.Drain ? new($"{node.Name} is drained", $"run 'overlaynet node activate {node.Name}'")
        : networks.Find(network => !LocalNetworks.IsOn(snapshot, node.Id, network)) is { } missing
            ? new($"{node.Name} does not have network {missing.Name}", $"attach a container to network {missing.Name} on {node.Name}")
        : VipMemberReport.Of(node, vip) is { Ineligible: true }
            ? new($"{node.Name} is not eligible", $"run 'overlaynet floating-vip explain {vip.Name}' on {node.Name}, and fix the cause")
        : null;

    private static IEnumerable<VipRisk> OfManagers(Snapshot snapshot, FloatingVip vip, List<Node> members)
    {
        if (vip.Mode == FloatingVipMode.Vrrp || vip.StoreLoss == StoreLoss.Vrrp)
            yield break;
        var managers = snapshot.Managers.ToList();
        var working = managers.FindAll(node => node is { State: NodeState.Ready, Store: not ManagerStores.Closed });
        var isExternal = managers.Exists(node => node.Store == ManagerStores.External);
        if (working.Count == 0 || working.Count > (isExternal ? 1 : (managers.Count / 2) + 1))
            yield break;
        var away = Some(managers.Except(working).Select(node => node.Name));
        var (cause, remedy) =
            away.Length > 0 ? ($"with {away} unreachable or not voting, the cluster cannot lose another manager",
                $"bring {away} back; 'overlaynet node ls --managers' shows what is wrong")
            : isExternal ? ("it is the only manager", "add a second manager with 'overlaynet node promote NODE'")
            : managers.Count == 1 ? ("it is the only manager",
                "run three managers: promote two nodes with 'overlaynet node promote', or promote one and add a small third machine " +
                    "with 'overlaynet join --witness'; without a third machine, --store-loss vrrp avoids this at the risk of two holders")
            : ("two managers have no majority without either one",
                "add a third manager with 'overlaynet node promote NODE', or a small third machine with 'overlaynet join --witness'; " +
                    "without a third machine, --store-loss vrrp avoids this at the risk of two holders");
        // With hold-all the holder goes on for a while, but only if every other member answers it.
        var bridged = vip.StoreLoss == StoreLoss.HoldAll && members.TrueForAll(node => node.State == NodeState.Ready)
            ? working.FindAll(node => !members.Contains(node))
            : [];
        if (working.Except(bridged).ToList() is [_, ..] fatal)
            yield return Risk(fatal, $"{cause}, so the floating VIP would go down when its lease expires" +
                (vip.StoreLoss == StoreLoss.HoldAll ? " (--store-loss hold-all needs every node of the floating VIP)" : ""), remedy);
        if (bridged.Count > 0)
            yield return Risk(bridged, $"{cause}, so the floating VIP would go down when --store-loss hold-all ends, " +
                $"after {Names.Text((int)FloatingVipRules.MaxHold.TotalMinutes)} minutes", remedy);
    }

    private static IEnumerable<VipRisk> OfBackends(Snapshot snapshot, FloatingVip vip)
    {
        foreach (var service in ServicesOf(snapshot, vip).OrderBy(service => service.Name, StringComparer.Ordinal))
        {
            // External backends and those of peer clusters have no node here.
            var hosts = snapshot.BackendsOf(service).All.Where(backend => backend is { IsCandidate: true, IsPassing: true })
                .Select(backend => backend.Node).DistinctBy(node => node?.Id).Take(2).ToList();
            if (hosts is [{ } only])
                yield return Risk([only], $"it runs every healthy backend of service {service.Name}",
                    $"start a backend of service {service.Name} on another node");
        }
    }

    private static IEnumerable<Service> ServicesOf(Snapshot snapshot, FloatingVip vip) =>
        vip.ServiceIds().Select(snapshot.Services.GetValueOrDefault).OfType<Service>();

    private static VipRisk Risk(List<Node> nodes, string reason, string remedy)
    {
        var names = nodes.ConvertAll(node => node.Name);
        var subject = names.Count == 1 ? $"{names[0]} is" : $"{string.Join(", ", names[..^1])} and {names[^1]} are each";
        return new VipRisk(names, $"{subject} a single point of failure: {reason}", remedy);
    }

    private static string Some(IEnumerable<string> items) => Names.Some([.. items]);

    private sealed record Obstacle(string Problem, string Remedy);
}
