using OverlayNet.Contracts;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Names that resolve to the wrong thing: in a Docker container without its DNS redirect, for an endpoint that has the name of a service,
/// and for an external host that has the name of a container.
/// </summary>
internal static class NameChecks
{
    // As the daemon labels endpoints of Docker's containers (daemon/State/Snapshots/RuntimeLabels.cs).
    private const string DockerContainer = "overlaynet.docker.container";
    private const int AtOnce = 32, Max = 512, ShortId = 12;

    public static IEnumerable<Diagnosed> Run(CheckupInput input)
    {
        var networks = input.Networks.Select(network => network.Network).ToList();
        return
        [
            .. MissingRedirects(input), .. Clashes(input.Node.Snapshot, networks),
            .. Hidden(input.Node.Snapshot, networks, name => Outside(input, name)),
        ];
    }

    /// <summary>Such names are refused where they are made; the registry may have some from before that, and they go on.</summary>
    public static IEnumerable<Diagnosed> Clashes(RegistrySnapshot snapshot, IReadOnlyList<Network> networks)
    {
        foreach (var network in networks)
        {
            var owners = snapshot.Services.Where(service => service.NetworkId == network.Id)
                .SelectMany(service => service.Aliases.Append(service.Name).Select(name => (Name: name, Service: service)))
                .ToLookup(owner => owner.Name, owner => owner.Service);
            foreach (var endpoint in Containers(snapshot, network))
            {
                var taken = endpoint.Aliases.Append(endpoint.Name).Distinct()
                    .Where(name => owners.Contains(name) && owners[name].All(service => !endpoint.Serves(service.Id))).ToList();
                if (taken.Count == 0)
                    continue;
                var service = owners[taken[0]].First().Name;
                yield return DoctorChecks.DnsNameClash.Diagnose(endpoint.Name,
                    $"in network {network.Name}, this endpoint uses the name {Quoted(taken)} of service '{service}' but is not one of " +
                        "its backends; the name resolves to the service only, except on nodes with an older release",
                    $"on node {NodeOf(snapshot, endpoint)}, names: {string.Join(", ", endpoint.Aliases.Prepend(endpoint.Name))}",
                    DockersId(endpoint) is not null
                        ? $"re-create the container with another name, or with the label overlaynet.service={service} to make it a backend"
                        : $"overlaynet detach {endpoint.Name}, then attach it again with a different --name and --alias, or with " +
                            $"--service {service} to make it a backend");
            }
        }
    }

    /// <summary>Docker lets containers be called as hosts are: to members of their networks the host is gone.</summary>
    /// <param name="outside">Addresses that a name has outside the cluster.</param>
    public static IEnumerable<Diagnosed> Hidden(RegistrySnapshot snapshot, IReadOnlyList<Network> networks,
        Func<string, IReadOnlyList<string>> outside)
    {
        // Members of internal networks have no outside.
        var called = networks.Where(network => !network.Internal).SelectMany(network => Containers(snapshot, network)
            .SelectMany(
                endpoint => endpoint.Aliases.Where(alias => alias.Contains('.'))
                    .Select(name => (Name: name, Endpoint: endpoint, Network: network)))).Take(Max).ToList();
        var names = called.Select(item => item.Name).Distinct().ToList();
        var found = names.Zip(SideBySide.Run(names, outside, AtOnce)).Where(pair => pair.Second.Count > 0).ToDictionary(pair => pair.First,
            pair => pair.Second);
        foreach (var container in called.Where(item => found.ContainsKey(item.Name)).GroupBy(item => item.Endpoint.Id))
        {
            var (_, endpoint, network) = container.First();
            var hidden = container.Select(item => item.Name).ToList();
            yield return DoctorChecks.DnsHiddenName.Diagnose(endpoint.Name,
                $"this endpoint has the alias {Quoted(hidden)}, " +
                    $"so containers in network {network.Name} reach this endpoint instead of the external host of that name",
                $"in external DNS, {string.Join(", ", hidden.Select(name => $"{name} is {string.Join(", ", found[name])}"))}",
                DockersId(endpoint) is { } id
                    ? $"on node {NodeOf(snapshot, endpoint)}: docker rename {id} {hidden[0].Split('.')[0]}; " +
                        "if the name is a network alias, re-create the container without it"
                    : $"on node {NodeOf(snapshot, endpoint)}: overlaynet detach {endpoint.Name}, and attach it again without " +
                        $"--alias {hidden[0]}");
        }
    }

    private static IEnumerable<Diagnosed> MissingRedirects(CheckupInput input) =>
        from endpoint in input.Networks.SelectMany(network => network.Local).Select(local => local.Endpoint).DistinctBy(one => one.Netns)
        let missing = DockerRedirect.Missing(endpoint)
        // The redirect is removed before the container has left its last network.
        where missing is not null && input.Later()?.Endpoints.Any(now => now.Id == endpoint.Id && now.Netns == endpoint.Netns) != false
        select DoctorChecks.DnsRedirect.Diagnose(endpoint.Name, DockerRedirect.Problem, missing, DockerRedirect.Remedy);

    /// <summary>The node itself sees outside names whatever containers are called.</summary>
    private static List<string> Outside(CheckupInput input, string name) =>
    [
        .. new[] { "A", "AAAA" }.Select(type => input.Resolve(name, type)).OfType<DnsQueryReport>()
            .Where(report => report.Origin is "upstream" or "cache" or "stale")
            .SelectMany(report => report.Answers).Select(line => line.Split(' ')).Where(words => words is [_, _, "A" or "AAAA", _])
            .Select(words => words[3]),
    ];

    private static IEnumerable<Endpoint> Containers(RegistrySnapshot snapshot, Network network) =>
        snapshot.Endpoints.Where(endpoint => endpoint.NetworkId == network.Id && endpoint.Kind == EndpointKind.Container)
            .OrderBy(endpoint => endpoint.Name, StringComparer.Ordinal);

    private static string? DockersId(Endpoint endpoint) =>
        endpoint.Labels.GetValueOrDefault(DockerContainer) is { } id ? id[..Math.Min(id.Length, ShortId)] : null;

    private static string NodeOf(RegistrySnapshot snapshot, Endpoint endpoint) =>
        snapshot.Nodes.FirstOrDefault(node => node.Id == endpoint.NodeId)?.Name ?? endpoint.NodeId;

    private static string Quoted(IReadOnlyList<string> names) => string.Join(", ", names.Select(name => $"'{name}'"));
}
