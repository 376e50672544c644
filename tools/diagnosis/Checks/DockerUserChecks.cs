using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Rules that protect Docker's containers, and mean something else for ours.</summary>
internal static class DockerUserChecks
{
    private const string Evidence = "predicted from the rules, not tested with a packet; in FORWARD, containers on overlay networks " +
        "have addresses in 169.254.64.0/18";
    private const string Save = "(and add it to your saved rules)";
    private static readonly DoctorCheck Check = DoctorChecks.FirewallDockerUser;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var outside = FilteredPacket.Outside(ipv6: false);
        if (input.HostRules is not { } ruleset)
            return [];
        var uplink = input.Host.RouteTo(outside) is { } route ? input.Host.NameOf(route.Interface) : null;
        var networks = (
            from chain in DockerUserRules.ChainsOf(ruleset)
            from view in input.Networks
            let inside = view.TransitFor(outside)
            where inside is not null
            select (view.Network, Rules: new DockerUserRules(ruleset, chain, uplink,
                ObjectNames.TransitLink(input.Node.NodeId, view.Network), inside))).ToList();
        var open =
            from network in networks
            from service in input.Node.Snapshot.Services
            where service.NetworkId == network.Network.Id && service.AllowFrom is null
            from port in PublicPorts(input, service, uplink)
            let command = network.Rules.ToClose(port)
            where command is not null
            select Check.Diagnose($"{Text.Word(port.Protocol).ToUpperInvariant()} {Text.Number(port.Published)}",
                $"{DockerUserRules.Chain} closes Docker's ports to the public, but not this port of service {service.Name}", Evidence,
                $"{command} {Save}, or use --allow-from; if the port is meant to be public, " +
                    "add --allow-from 0.0.0.0/0 and ::/0 to the service");
        var blocked = networks.Where(network => !network.Network.Internal).Select(network => network.Rules.ToReachPrivateMachines())
            .OfType<string>().Distinct().Select(command => Check.Diagnose("egress",
                $"{DockerUserRules.Chain} lets Docker's containers reach private addresses, but not those on overlay networks", Evidence,
                $"{command} {Save}"));
        return [.. open.DistinctBy(one => (one.Finding.Message, one.Finding.Remedy)), .. blocked];
    }

    /// <summary>Those of a service's ports on this node that answer through the link with the default route.</summary>
    private static IEnumerable<ServicePort> PublicPorts(CheckupInput input, Service service, string? uplink)
    {
        var reachable = input.Host.Links.Where(link => link.Name == uplink || link.Name == "lo" || link.Kind == "dummy")
            .Join(input.Host.Addresses, link => link.Index, entry => entry.Interface, (_, entry) => entry.Address)
            .Where(address => address.AddressFamily == AddressFamily.InterNetwork && !IPAddress.IsLoopback(address)).ToList();
        return service.Ports.Where(port => port.Published > 0 && (port.On is not { PrefixLength: > 0 } on || reachable.Exists(on.Contains)))
            .Concat(
                from vip in input.Node.Snapshot.Vips
                where vip.PriorityOf(input.Node.Self!) > 0
                from port in vip.Ports
                where (port.ServiceId ?? vip.ServiceId) == service.Id
                select port.AsServicePort());
    }
}
