using OverlayNet.Contracts;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Finds this node's containers whose selected traffic is routed past the egress rules, as by a newer link.</summary>
internal static class EgressChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input) =>
        from view in input.Networks
        let snapshot = input.Node.Snapshot
        let rules = EgressRule.Of(snapshot.Vips, view.Network.Id).ToList()
        where rules is not []
        let parties = PolicyParties.Of(snapshot, view.Network)
        from local in view.Local
        where local.Reading is not null
        from selected in rules.Where(one => one.Rule.Selects(parties.GroupsOf(local.Endpoint))).Take(1)
        from link in local.Reading!.Links
        where local.Reading!.Routes.Any(route =>
                route is { Type: RouteType.Unicast, Table: Route.MainTable, Destination.PrefixLength: 0 } && route.Interface == link.Index)
            && !snapshot.Endpoints.Any(endpoint => endpoint.Mac == $"{link.Mac}"
                && EgressRule.Of([selected.Vip], endpoint.NetworkId).Any(one => one.Rule.To == selected.Rule.To))
        select DoctorChecks.EgressBypass.Diagnose(local.Endpoint.Name,
            $"the traffic of {local.Endpoint.Name} to {selected.Rule.To} does not leave from floating VIP {selected.Vip.Name}",
            $"it has a default route through its interface {link.Name}", "disconnect it from that interface's network");
}
