using OverlayNet.Contracts;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Describes each service on each of its networks, under names that no other service has there.</summary>
internal sealed class ServiceConversion
{
    // The registry's limits (docs/sizing.md).
    private const int MaxAliases = 1024, MaxPorts = 4096;

    private readonly SourceApplication _application;
    private readonly IReadOnlyDictionary<string, ConvertedNetwork> _networks;
    private readonly Imported _into;
    private readonly string? _domain;

    // The cluster's services that an earlier import of this application created, and all others; by network.
    private readonly ILookup<string, Service> _own, _foreign;
    private readonly Dictionary<SourceService, string> _names = [];

    public ServiceConversion(SourceApplication application, IReadOnlyDictionary<string, ConvertedNetwork> networks,
        ExistingCluster cluster, Imported into)
    {
        (_application, _networks, _into, _domain) = (application, networks, into, cluster.Domain);
        var existing = cluster.Services.ToLookup(entry => IsOwn(entry.Network, entry.Service));
        _own = existing[true].ToLookup(entry => entry.Network, entry => entry.Service);
        _foreign = existing[false].ToLookup(entry => entry.Network, entry => entry.Service);
    }

    public List<ConvertedService> Convert()
    {
        // A service whose name is valid as it is has the first claim to it.
        var withoutVip = MutualWaits.Find(_application.Services, _into);
        foreach (var service in _application.Services.Except(withoutVip)
            .OrderBy(service => DockerNames.Service(service.Name) != service.Name))
            _names[service] = Name(service);
        var publishing = new PortPublishing(_application.Services, _foreign.SelectMany(services => services), MaxPorts, _into);
        return [.. _application.Services.Select(service => withoutVip.Contains(service)
            ? new ConvertedService(service, null, service.Ports, new SelfResolution(null, []), SearchFirst(service))
            : Convert(service, publishing))];
    }

    private ConvertedService Convert(SourceService service, PortPublishing publishing)
    {
        var networks = NetworksOf(service).ToList();
        // A port is published once, through a network that has external connectivity.
        var entry = networks.Find(network => !network.IsInternal);
        var (moved, kept, isHostMode) = publishing.Split(service, entry);
        var labels = SourceLabels.Convert(service.Labels, _into);
        var targets = moved.Select(port => port.TargetSpec).ToList();
        var ownNames = new List<string> { service.Name };
        foreach (var network in networks)
        {
            var aliases = Aliases(service, network.Name).Take(MaxAliases).ToList();
            ownNames.AddRange(aliases);
            var ports = (network == entry ? moved.Select(port => $"{port}") : targets)
                .Concat(service.Exposed.Except(targets)).Take(MaxPorts).ToList();
            _into.Add("services", _names[service],
            [
                new("network", network.Name),
                Imported.Several("ports", ports),
                // In Docker, a service's name leads to every port of its containers, whichever ports it lists.
                Imported.Switch("all-ports", ports.Count > 0 && !service.IsDnsrr),
                Imported.One("endpoint-mode", service.IsDnsrr ? "dnsrr" : null),
                Imported.Switch("all-addresses", service.IsDnsrr),
                Imported.One("publish-mode", isHostMode && network == entry ? "host" : null),
                Imported.Several("aliases", aliases),
                Imported.Named("labels", labels),
            ]);
        }
        return new ConvertedService(service, _names[service], kept, SelfResolution.Plan(service, ownNames, _into),
            SearchFirst(service));
    }

    /// <summary>The client's networks on which one of this application's names is, if another of its networks gives that name to another
    /// project's service. DNS tries a container's networks in the order of their names.</summary>
    private List<string> SearchFirst(SourceService client)
    {
        var networks = NetworksOf(client).Select(network => network.Name).ToList();
        var clashes = (
            from network in networks
            from service in _application.Services
            where NetworksOf(service).Any(joined => joined.Name == network)
            from name in WantedAliases(service, network)
            where !IsForeign(network, name) && networks.Exists(other => IsForeign(other, name))
            select (Network: network, Name: name)).ToList();
        foreach (var (network, name) in clashes)
            _into.Note(client.Place, $"service '{client.Name}' also sees another project's service named '{name}'",
                $"the file that --override writes sets 'dns_search', so that the name means '{name}.{network}'; " +
                    "this replaces the host's search domains");
        // With the cluster's domain, other names get their negative answer from the node and not from an upstream server.
        return [.. clashes.Select(clash => $"{clash.Network}.{_domain}").Distinct()];
    }

    /// <summary>
    /// One name serves all networks of a service, because a container's label applies to all of them: with a second name in the label, the
    /// container would join the other project's service on the shared network.
    /// </summary>
    private string Name(SourceService service)
    {
        var plain = DockerNames.Service(service.Name);
        var isFirstClaim = _names.Keys.All(other => DockerNames.Service(other.Name) != plain);
        var qualified = isFirstClaim && !_application.HasGlobalServiceNames ? $"{service.Project}_{service.Name}" : service.Name;
        var fallbacks = new[] { DockerNames.Service(qualified), DockerNames.WithHash(plain, $"{service.Project}/{service.Name}") }
            .Where(name => IsFree(name) && !_application.Services.Any(other => DockerNames.Service(other.Name) == name)).ToList();
        // A service that was renamed keeps its name after the clash has ended, because its containers' labels have that name.
        var chosen = fallbacks.Find(name => NetworksOf(service).Any(network => _own[network.Name].Any(own => own.Name == name)))
            ?? (IsFree(plain) ? plain : fallbacks.FirstOrDefault(plain));
        if (!chosen.Equals(service.Name, StringComparison.OrdinalIgnoreCase))
            _into.Note(service.Place, $"service '{service.Name}' is named '{chosen}', because " +
                (chosen == plain ? "its name is not valid for a service" : $"another service took the name '{plain}' first"),
                $"use '{chosen}' to reach its service VIP from every network");
        return chosen;

        bool IsFree(string name) => !_names.ContainsValue(name) && !NetworksOf(service).Any(network => IsForeign(network.Name, name));
    }

    private IEnumerable<string> Aliases(SourceService service, string network)
    {
        var others = _application.Services.Where(other => other != service && NetworksOf(other).Any(on => on.Name == network)).ToList();
        foreach (var alias in WantedAliases(service, network).Where(alias => alias != _names[service]))
        {
            var isOwnName = alias.Equals(service.Name, StringComparison.OrdinalIgnoreCase);
            var obstacle = DockerNames.Service(alias) != alias ? "a service's alias must be a single DNS label"
                : IsForeign(network, alias)
                    || others.Exists(other => _names.GetValueOrDefault(other) == alias || WantedAliases(other, network).Contains(alias))
                    ? "another service has this name there"
                    : null;
            if (obstacle is null)
                yield return alias;
            else if (!isOwnName)
                _into.Note(service.Place,
                    $"the alias '{alias}' of service '{service.Name}' on network '{network}' is not imported: {obstacle}",
                    $"use the name '{_names[service]}' to reach the service VIP");
        }
    }

    private IEnumerable<string> WantedAliases(SourceService service, string network) =>
        service.Attachments.Where(attachment => _networks[attachment.Network.Name].Name == network)
            .SelectMany(attachment => attachment.Aliases).Prepend(service.Name).Select(alias => alias.ToLowerInvariant()).Distinct();

    private IEnumerable<ConvertedNetwork> NetworksOf(SourceService service) =>
        service.Attachments.Select(attachment => _networks[attachment.Network.Name]).Distinct();

    private bool IsForeign(string network, string name) =>
        _foreign[network].Any(other => other.Name == name || other.Aliases.Contains(name));

    /// <summary>A service that no named file created counts only if its name cannot mean another project's service.</summary>
    private bool IsOwn(string network, Service existing) => ExistingCluster.SetOf(existing.Labels) is { } set
        ? set == _into.Set || _application.Services.Any(service => service.Project is { } project && DockerNames.Set(project) == set)
        : _application.Services.Any(service => DockerNames.Service(service.Name) == existing.Name && service.Attachments.Any(
            attachment => _networks[attachment.Network.Name].Name == network
                && (_application.HasGlobalServiceNames || attachment.Network.Scope == NetworkScope.Project)));
}
