using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Answers <c>policy check</c>. Pure.</summary>
internal static class PolicyQuery
{
    /// <returns>An answer for each kind of client and server that the two names stand for.</returns>
    /// <exception cref="RegistryException">400: the destination is malformed. 404: no network has both ends.</exception>
    public static List<CheckedFlow> Check(Snapshot snapshot, string? network, string from, string to)
    {
        var (name, ports) = PolicyAccess.Checked(() => PolicySyntax.Destination(to.ToLowerInvariant(), "to", to));
        if (ports.IsAll || ports.Count > 1)
            throw Refuse.Invalid("invalid-query", "to", to, "the destination needs one port", "write it as db:5432, dns:53/udp or db:icmp");
        var networks = network is null ? snapshot.Networks.Values : [Resolve.Network(snapshot, network)];
        var clients = networks.OrderBy(one => one.Name, StringComparer.Ordinal).Select(snapshot.PartiesOf)
            .SelectMany(parties => Clients(parties, from.ToLowerInvariant()), (parties, client) => (Parties: parties, Client: client))
            .ToList();
        List<CheckedFlow> answers =
        [
            .. (from one in clients
                from answer in Answers(one.Parties, one.Client, name, ports)
                select answer)
                .DistinctBy(one => (one.Network, string.Join(',', one.Flow.From), string.Join(',', one.Flow.To), one.Verdict)),
        ];
        const string remedy = "list the names with 'overlaynet endpoint ls' and 'overlaynet service ls'";
        return answers.Count > 0 ? answers
            : clients.Count == 0 ? throw Refuse.NotFound("from", from, "no container, service or group has this name", remedy)
            : throw Refuse.NotFound("to", name, $"no container, service or group on a network of '{from}' has this name or address",
                name is PolicyNames.Internet or PolicyNames.Host ? "give an address, such as 198.51.100.1:443" : remedy);
    }

    private static IEnumerable<PolicyParty> Clients(PolicyParties parties, string name) =>
        name == PolicyNames.Host ? [PolicyParties.Host]
        : Containers(parties, name) is [_, ..] containers ? containers
        : ServicesNamed(parties, name).Select(service => new PolicyParty([PolicyNames.GroupFor(name)]));

    private static IEnumerable<CheckedFlow> Answers(PolicyParties parties, PolicyParty client, string name, PolicyPorts ports)
    {
        var isHost = client == PolicyParties.Host;
        if (name == PolicyNames.Multicast)
            return isHost ? [] : [Check(PolicyParties.Multicast)];
        if (Prefixes.ParseAddress(name) is { } address)
            return parties.At(address, ports.Protocol, ports.First) is { } party && !(isHost && PolicyNames.IsOutside(party.Names))
                ? [Check(party)] : [];
        // A container's own balancer chooses the backend before the policy is asked. The host's does so afterwards.
        return ServicesNamed(parties, name).FirstOrDefault() is not { } service ? Containers(parties, name).Select(Check)
            : isHost || service.All.Count == 0 ? [Check(parties.VipOf(service))]
            : service.All.Select(backend => parties.Check(client, backend, service.Service, ports.Protocol, ports.First));

        CheckedFlow Check(PolicyParty server) => parties.Check(client, server, ports.Protocol, ports.First);
    }

    private static IEnumerable<ServiceBackends> ServicesNamed(PolicyParties parties, string name) =>
        parties.Services.Where(one => one.Service.Name == name || one.Service.Aliases.Contains(name));

    private static List<PolicyParty> Containers(PolicyParties parties, string name) =>
        [.. parties.Containers.Where(one => one.Endpoint.Name == name || one.Party.Names.Contains(name)).Select(one => one.Party)];
}
