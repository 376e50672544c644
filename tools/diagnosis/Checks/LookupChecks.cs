using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Looks up a name of the cluster in each container of this node, as its programs would.</summary>
internal static class LookupChecks
{
    private static readonly DoctorCheck Check = DoctorChecks.EndpointLookup;
    private const int DnsPort = 53;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        // That a stopped daemon answers nobody is said once.
        if (input.Node.Condition != DaemonCondition.Running)
            return [];
        var processes = ProcessTable.ByNamespace();
        var containers = input.Networks.SelectMany(view => view.Local).Select(local => local.Endpoint)
            .Where(endpoint => endpoint.State != EndpointState.Starting).DistinctBy(endpoint => endpoint.Netns).ToList();
        return SideBySide.Run(containers, endpoint =>
        {
            var name = input.Node.Snapshot.Services.FirstOrDefault(
                service => service.NetworkId == endpoint.NetworkId && service.EndpointMode == EndpointMode.Vip)?.Name ?? endpoint.Name;
            return ContainerResolver.Of(endpoint, processes) is { } resolver
                && (Test(input.Node, input.Probes, endpoint, resolver, name) ?? Wildcard(endpoint, resolver)) is { } found
                && (input.Later() is not { } later || (later.Endpoints.Any(known => known.Id == endpoint.Id)
                    && (name == endpoint.Name || later.Services.Any(service => service.Name == name))))
                    ? found
                    : null;
        }, ServiceChecks.AtOnce).OfType<Diagnosed>();
    }

    /// <param name="probes">Null: send nothing but the lookup.</param>
    /// <param name="name">Of a service or container in the endpoint's network.</param>
    public static Diagnosed? Test(NodeView node, Investigator? probes, Endpoint endpoint, ContainerResolver resolver, string name)
    {
        // A container that is configured with other name servers need not resolve the cluster's names.
        var ours = node.Networks.SelectMany(NodeResolver.AddressesIn).Append(DockerDns.Resolver).ToHashSet();
        if (!resolver.Servers.Any(ours.Contains))
            return null;
        var user = $"user {Text.Number(resolver.User)}";
        if (!resolver.IsReadable)
            return Check.Diagnose(endpoint.Name, "only root can resolve names in the container",
                $"{user} cannot read its resolv.conf",
                $"chmod 644 {resolver.File}");
        if (Resolve(endpoint, resolver, name) is not var (asked, server, result)
            || result.Addresses.Any(address => IsInCluster(node, address)))
            return null;
        if (result.Message is not null)
            return Misresolved(endpoint, resolver, name, new ContainerLookup(asked, server, result), ours.Contains(server));
        var verdict = probes?.Follow(Check.Id, new ProbePacket(ProbeProtocol.Udp, null, server, DnsPort), ProbePath.InNetwork(endpoint),
            (netns, probe) => ProbeSender.Send(netns, probe, resolver.User));
        // A name with an outside search domain waits for the upstream servers, which have their own check.
        var isForwarded = asked != name && !asked.EndsWith(node.Snapshot.ClusterDomain, StringComparison.Ordinal);
        return Check.Diagnose(endpoint.Name, $"the container's DNS query for {asked} to {server} gets no answer",
            $"as {user}: {(verdict is { IsAnswered: false } ? verdict.Evidence : result.Problem)}",
            verdict?.Cause?.Remedy ?? "check the container's resolv.conf and routes, and any dns finding of 'overlaynet doctor'")
            // A server that only answers may have a firewall that lets nothing else out.
            .WarningIf((isForwarded && verdict?.Cause is null) || (verdict is { Cause: { IsRule: true } rule, Leg.Place.Length: > 0 }
                && !rule.Text.Contains("port 53 ", StringComparison.Ordinal)));
    }

    /// <summary>A search domain that is tried before a full name, and has an address for every name.</summary>
    private static Diagnosed? Wildcard(Endpoint endpoint, ContainerResolver resolver)
    {
        const string absent = "overlaynet-doctor.invalid";
        return resolver.Candidates(absent).First() != absent
            && Resolve(endpoint, resolver, absent) is { Result.Addresses.Count: > 0 } lookup && lookup.Name != absent
                ? Captured(endpoint, resolver, "every outside name with few dots", absent, lookup).WarningIf(true)
                : null;
    }

    /// <param name="subject">What the message calls <paramref name="name"/>.</param>
    public static Diagnosed Captured(Endpoint endpoint, ContainerResolver resolver, string subject, string name, ContainerLookup lookup) =>
        DoctorChecks.EndpointSearch.Diagnose(endpoint.Name,
            $"in the container, {subject} resolves to {lookup.Result.Addresses[0]} by the search domain {lookup.Name[(name.Length + 1)..]}",
            $"{lookup.Server} answers for {lookup.Name}", $"lower 'options ndots' in {resolver.File}, or remove that search domain");

    private static Diagnosed Misresolved(Endpoint endpoint, ContainerResolver resolver, string name, ContainerLookup lookup, bool isOurs)
    {
        var answer = Text.Or(string.Join(", ", lookup.Result.Addresses), lookup.Result.Message!.Rcode);
        var evidence = $"{lookup.Server} answers {lookup.Name} with {answer}";
        return lookup.Name != name && lookup.Result.Addresses.Count > 0
            ? DoctorChecks.EndpointSearch.Diagnose(endpoint.Name,
                $"in the container, {name} resolves to {answer} outside the cluster, " +
                    $"by the search domain {lookup.Name[(name.Length + 1)..]}",
                evidence, $"add 'options ndots:0' to {resolver.File}, or put the network's domain first in its search list")
            : Check.Diagnose(endpoint.Name, $"in the container, {name} does not resolve to its address", evidence, isOurs
                ? $"compare with 'overlaynet dns query --explain --from {endpoint.Name} {name}', and look for a rule that redirects " +
                    $"DNS with 'overlaynet trace --udp {endpoint.Name} {new IPEndPoint(lookup.Server, DnsPort)}'"
                : $"put the network's name server before {lookup.Server} in {resolver.File}");
    }

    private static ContainerLookup? Resolve(Endpoint endpoint, ContainerResolver resolver, string name)
    {
        try
        {
            using var netns = NamespaceReading.Open(endpoint.Netns);
            var first = resolver.Resolve(netns, name, endpoint.Address4 is null ? DnsProbe.Aaaa : DnsProbe.A);
            // A service whose servers listen on IPv6 only has no A record.
            return first?.Result is { Addresses: [] } && endpoint is { Address4: not null, Address6: not null }
                && (first.Result.Message is not null || first.Name != resolver.Candidates(name).First())
                && resolver.Resolve(netns, name, DnsProbe.Aaaa) is { Result.Addresses.Count: > 0 } second ? second : first;
        }
        catch (KernelException)
        {
            // The container has ended meanwhile.
            return null;
        }
    }

    // A container on several networks may find the name in any of them.
    private static bool IsInCluster(NodeView node, IPAddress address) =>
        node.Snapshot.Networks.Any(network => network.Subnet4?.Contains(address) == true || network.Subnet6?.Contains(address) == true);
}
