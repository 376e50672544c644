using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Applies a <see cref="ServiceSpec"/> to a service: parses the options that need it, and checks them together. Pure.</summary>
internal static class ServiceSettings
{
    private static readonly IPNetwork[] NotForwarded =
        Array.ConvertAll(["224.0.0.0/4", "255.255.255.255/32", "fe80::/10", "ff00::/8"], IPNetwork.Parse);

    /// <exception cref="RegistryException">Names the field, its value and the remedy.</exception>
    public static Service Apply(Snapshot snapshot, Network network, Service before, ServiceSpec spec, bool isNew)
    {
        var after = ServiceOptions.Set.Store(before, spec, isNew);
        after = after with
        {
            Ports = spec.Ports is null ? after.Ports : PortSpecs.Parse(spec.Ports, after.PublishMode),
            PublishMode = after.PublishMode,
            Aliases = spec.Aliases is null ? before.Aliases : Aliases(before, spec.Aliases),
            Scheduler = spec.Scheduler is null ? before.Scheduler : Scheduler(spec.Scheduler),
            AllowFrom = spec.AllowFrom is null ? before.AllowFrom : AllowFrom(spec.AllowFrom),
            Nodes = spec.Nodes is null ? before.Nodes : Nodes(snapshot, before, spec.Nodes),
            CatalogName = spec.CatalogName switch { null => before.CatalogName, "" => null, var name => Names.Served("catalogName", name) },
            Health = HealthSpecs.Parse(spec.Health, before.Health),
            Disconnect = Disconnection.Policy(before.Disconnect, spec.LostAfter, spec.OnReturn, spec.StopOnClientAfter),
            Backends = ExternalBackendPlans.PlanBackends(before, spec),
        };
        after = PeeringRules.With(snapshot, network, after, spec.Export, spec.Import, spec.Failover);
        ServiceOptions.Set.CheckRanges(after);
        CheckMode(after);
        if (after.AllPorts && !before.AllPorts)
            NewCapabilities.RequireFeature(snapshot, NewCapabilities.AllPortsFeature, "allPorts",
                "leave --all-ports out and list every port with --port");
        if (after.AllAddresses && !before.AllAddresses)
            NewCapabilities.RequireFeature(snapshot, NewCapabilities.AllAddressesFeature, "allAddresses",
                "leave --all-addresses out and let proxies use the name tasks.SERVICE");
        NewCapabilities.Require(snapshot, before, after);
        HealthTargets.RequirePort(after);
        if (spec.Ports is not null)
            CheckIngress(snapshot, network, after);
        return after;
    }

    private static IReadOnlyList<string> Aliases(Service service, IReadOnlyList<string> aliases) =>
    [
        .. Names.Labels("aliases", aliases).Where(alias => alias != service.Name)
            .Select(alias => service.Aliases.Contains(alias) ? alias : Names.NewService("aliases", alias)),
    ];

    /// <summary>A node that has left the cluster stays in the list, because its data may return with it.</summary>
    private static List<string>? Nodes(Snapshot snapshot, Service before, List<string> references) => references.Count == 0 ? null :
    [
        .. references.Select(reference => before.Nodes?.Contains(reference) == true ? reference
                : snapshot.Find(Kinds.Node, reference).Value is { Witness: false } node ? node.Name
                : throw Refuse.Invalid("invalid-node", "nodes", reference, "no node of this name runs containers",
                    "use a name from 'overlaynet node ls'"))
            .Distinct().Order(StringComparer.Ordinal),
    ];

    private static List<IPNetwork>? AllowFrom(List<string> texts)
    {
        Limits.Check("allowFrom", texts.Count, Limits.AllowedSubnets, "allowed subnets");
        return texts.Count == 0 ? null : [.. texts.Select(Clients).Distinct()];

        static IPNetwork Clients(string text) =>
            (Prefixes.ParseAddress(text) is { } one ? (one, Prefixes.Bits(one)) : Prefixes.Parse(text)) is var (address, length)
            && !Prefixes.HasHostBits(address, length) && !address.IsIPv4MappedToIPv6
                ? new IPNetwork(address, length)
                : throw Refuse.Invalid("invalid-prefix", "allowFrom", text, "expected an IP address, or a subnet without host bits",
                    "write it as 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32");
    }

    private static string Scheduler(string name)
    {
        var known = ServiceOptions.Set.All.Single(option => option.Flag == "--scheduler").Words.Select(word => word.Word).ToList();
        return name.Length == 0 ? ServiceOptions.Set.Defaults.Scheduler : known.Contains(name) ? name : throw Refuse.Invalid(
            "invalid-scheduler", "scheduler", name, "unknown load-balancing scheduler", $"use one of {string.Join(", ", known)}");
    }

    private static void CheckMode(Service service)
    {
        if (service.Ports.FirstOrDefault(p => p.Further > 0) is { } range && service.Peering is not null)
            throw Refuse.Invalid("range-with-peers", "ports", range.Spec(), "port ranges cannot be exported, imported or failed over",
                "list the ports one by one, or move the range to a service of its own");
        if (service is { AllAddresses: true, EndpointMode: not EndpointMode.Dnsrr })
            throw Refuse.Invalid("needs-dnsrr", "allAddresses", "true", "the name of a service in endpoint mode vip has only one address",
                "use --endpoint-mode dnsrr, or --all-addresses=false");
        if (service.EndpointMode == EndpointMode.Dnsrr
            && service.Ports.FirstOrDefault(p => p.Published != 0 && p.Mode == PublishMode.Ingress) is { } port)
            throw Refuse.Invalid("publish-needs-vip", "ports", port.Mapping(),
                "a service in endpoint mode dnsrr cannot publish a port on every node",
                "use --endpoint-mode vip, or --publish-mode host");
    }

    private static void CheckIngress(Snapshot snapshot, Network network, Service service)
    {
        if (network.Internal && service.Ports.FirstOrDefault(p => p.Published != 0) is { } port)
            throw Refuse.Invalid("publish-on-internal", "ports", port.Mapping(),
                $"network '{network.Name}' is internal, so its services cannot publish ports",
                $"leave the published port out (--port {port.Target}), or put the service on a network that is not internal");
        if (service.Ports.FirstOrDefault(p => p.On is { } on
            && (on.BaseAddress.AddressFamily == AddressFamily.InterNetwork ? network.Subnet4 : network.Subnet6) is null) is { } other)
            throw Refuse.Invalid("publish-without-family", "ports", other.Mapping(),
                $"network '{network.Name}' has no subnet in this address's IP version, so the port could not reach a backend",
                "use an address of the network's IP version, or leave the address out");
        foreach (var scoped in service.Ports)
        {
            if (scoped.On is { } on && WhyUnreachable(snapshot, on) is { } reason)
                throw Refuse.Invalid("invalid-port", "ports", scoped.Mapping(), reason,
                    "use an address or a subnet of the hosts, or leave the address out");
        }
    }

    /// <returns>Null: a port can be published on these addresses.</returns>
    private static string? WhyUnreachable(Snapshot snapshot, IPNetwork on)
    {
        bool IsIn(IPNetwork? subnet) => subnet?.PrefixLength <= on.PrefixLength && Prefixes.Overlap(subnet.Value, on);
        if (NotForwarded.Any(subnet => IsIn(subnet)))
            return "packets for a broadcast, multicast or IPv6 link-local address cannot be forwarded to a backend";
        return snapshot.NetworksOverlapping(on).FirstOrDefault(network => IsIn(network.Subnet4) || IsIn(network.Subnet6)) is { } overlay
            && !snapshot.Nodes.Values.Any(node => node.HostRoutes.Any(route => Prefixes.Overlap(route, on)))
            ? $"the address is inside network '{overlay.Name}', so no host has it"
            : null;
    }
}
