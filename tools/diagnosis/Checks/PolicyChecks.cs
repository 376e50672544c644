using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Finds this node's containers that an enforced policy does not fully cover.</summary>
internal static class PolicyChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input) =>
        from view in input.Networks
        where view.Network.EnforcesPolicy
        let parties = PolicyParties.Of(input.Node.Snapshot, view.Network)
        from local in view.Local
        where local.Reading is not null
        from found in PolicyParties.IsPending(local.Endpoint) ? Pending(input, view, local.Endpoint)
            : OtherLinks(input.Node.Snapshot, parties, local.Endpoint, local.Reading!)
        select found;

    /// <summary>Whether the check may connect: any other connection would be refused, or recorded as the container's own.</summary>
    public static Func<Endpoint, IPAddress, int, bool> MayConnect(CheckupInput input)
    {
        var policies = input.Networks.Where(view => view.Network.Policy?.Strictest() > PolicyMode.Open)
            .ToDictionary(view => view.Network.Id, view => PolicyParties.Of(input.Node.Snapshot, view.Network));
        return (client, address, port) => policies.GetValueOrDefault(client.NetworkId) is not { } parties
            || (parties.At(address, PolicyPorts.Tcp, port) is { } server
                && parties.Check(new(parties.GroupsOf(client)), server, PolicyPorts.Tcp, port).Verdict.Rule is not null);
    }

    private static IEnumerable<Diagnosed> Pending(CheckupInput input, NetworkView view, Endpoint endpoint) =>
        input.Later()?.Endpoints.Any(later => later.Id == endpoint.Id && PolicyParties.IsPending(later)) == false ? [] :
        [
            DoctorChecks.PolicyPending.Diagnose(endpoint.Name,
                $"the policy of network {view.Network.Name} drops the traffic of {endpoint.Name}, whose runtime has not reported its labels",
                null, $"make the runtime's API socket available to overlaynetd, or give the driver option {PolicyNames.GroupLabel}"),
        ];

    private static IEnumerable<Diagnosed> OtherLinks(RegistrySnapshot snapshot, PolicyParties parties, Endpoint endpoint,
        NamespaceReading inside)
    {
        var own = Enforced(parties, endpoint);
        var overlays = snapshot.Endpoints.Where(other => other.NodeId == endpoint.NodeId && other.Kind == EndpointKind.Container)
            .ToLookup(other => other.Mac);
        foreach (var link in inside.Links.Where(link => link is { IsUp: true, Name: not "lo" } && $"{link.Mac}" != endpoint.Mac))
        {
            var other = overlays[$"{link.Mac}"].FirstOrDefault();
            var network = snapshot.Networks.FirstOrDefault(one => one.Id == other?.NetworkId);
            var there = network is null ? default : Enforced(PolicyParties.Of(snapshot, network), other!);
            var directions = (own.Ingress && !there.Ingress, own.Egress && !there.Egress && network?.Internal != true) switch
            {
                (true, true) => "ingress and egress",
                (true, false) => "ingress",
                (false, true) => "egress",
                _ => null,
            };
            if (directions is not null && IsToOtherNamespace(link))
                yield return DoctorChecks.PolicyBypass.Diagnose(endpoint.Name,
                    $"the policy of network {parties.Network.Name} does not cover the {directions} of {endpoint.Name} through " +
                        (network is null ? $"its interface {link.Name}, such as Docker's bridge or -p adds" : $"network {network.Name}"),
                    null, network is null ? "disconnect it from that network, and publish its ports with a service"
                        : $"enforce a policy on network {network.Name} too, or disconnect it from there");
        }
    }

    private static (bool Ingress, bool Egress) Enforced(PolicyParties parties, Endpoint endpoint) =>
        (parties.Rules.IngressOf(parties.GroupsOf(endpoint)) == PolicyMode.Enforce,
            parties.Rules.EgressOf(parties.GroupsOf(endpoint)) == PolicyMode.Enforce);

    /// <summary>A container's own tunnels and bridges send through its other links.</summary>
    private static bool IsToOtherNamespace(Link link) => link.LinkNetnsId is not null || link.Kind is null;
}
