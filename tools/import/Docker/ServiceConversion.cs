using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Describes each service on each of its networks, under names that no other service has there.</summary>
internal sealed class ServiceConversion
{
    // For each client and pair of networks. The remedy is the same for all.
    private const int MaxClashNotes = 10;

    private readonly SourceApplication _application;
    private readonly IReadOnlyDictionary<string, ConvertedNetwork> _networks;
    private readonly Imported _into;
    private readonly ExistingCluster _cluster;
    private readonly CatalogListing _listing;

    // The cluster's services that an earlier import of this application created, and all others.
    private readonly Dictionary<(string Network, string Name), Service> _own;
    private readonly List<Service> _foreign;

    // By network: the names and aliases of those others, and the ones that this application asks for, with the number of services.
    private readonly Dictionary<string, HashSet<string>> _foreignNames;
    private readonly Dictionary<string, Dictionary<string, int>> _wanted;
    private readonly Dictionary<(string Network, string Other), List<string>> _clashes = [];

    private readonly Dictionary<SourceService, string> _names = [];
    private readonly HashSet<(string Network, string Name)> _placed = [];
    private readonly HashSet<string> _plainNames, _claimed = [], _taken = [];

    public ServiceConversion(SourceApplication application, IReadOnlyDictionary<string, ConvertedNetwork> networks,
        ExistingCluster cluster, Imported into)
    {
        (_application, _networks, _into, _cluster) = (application, networks, into, cluster);
        var existing = ByOwnership(cluster);
        _own = existing[true].ToDictionary(entry => (entry.Network, entry.Service.Name), entry => entry.Service);
        _foreign = [.. existing[false].Select(entry => entry.Service)];
        _listing = new(application, cluster, _foreign, into);
        _foreignNames = existing[false].GroupBy(entry => entry.Network, entry => entry.Service)
            .ToDictionary(same => same.Key, same => same.SelectMany(service => service.Aliases.Append(service.Name)).ToHashSet());
        _wanted = application.Services.SelectMany(WantedAliases).GroupBy(aliases => aliases.Key)
            .ToDictionary(same => same.Key, same => same.SelectMany(aliases => aliases).CountBy(alias => alias).ToDictionary());
        _plainNames = [.. application.Services.Select(service => DockerNames.Service(service.Name))];
    }

    public (List<ConvertedService>, Dictionary<Workload, Placement>) Convert(List<Problem> problems)
    {
        // A service whose name is valid as it is has the first claim to it.
        var withoutVip = MutualWaits.Find(_application.Services, _cluster.KnowsPlacement && !_application.IsSwarm, _into);
        foreach (var service in _application.Services.Except(withoutVip)
            .OrderBy(service => DockerNames.Service(service.Name) != service.Name))
        {
            var name = _names[service] = Name(service);
            _taken.Add(name);
            _placed.UnionWith(NetworksOf(service).Select(network => (network.Name, name)));
        }
        var publishing = new PortPublishing(_application.Services, _foreign, InputLimit.Ports.Max, _into, problems);
        var existing = _names.Keys.ToDictionary(service => service.Workload, Existing);
        var placements = new Placements(_application, _cluster, existing.GetValueOrDefault, _into, problems).Decide();
        return ([.. _application.Services.Select(service => withoutVip.Contains(service)
            ? new ConvertedService(service, null, service.Ports, new SelfResolution(null, []), SearchFirst(service))
            : Convert(service, publishing, placements[service.Workload], problems))], placements);
    }

    private ConvertedService Convert(SourceService service, PortPublishing publishing, Placement placement, List<Problem> problems)
    {
        var networks = NetworksOf(service).ToList();
        // A port is published once, through a network that has external connectivity.
        var entry = networks.Find(network => !network.IsInternal);
        var (moved, kept, isHostMode) = publishing.Split(service, entry);
        var labels = CatalogListing.LabelsOf(service, _into);
        var targets = moved.Select(port => port.TargetSpec).ToList();
        // The catalog's other clients need a port too.
        var exposed = targets.Count + service.Exposed.Count > 0 ? service.Exposed : [.. TraefikSetup.PortsOf(labels).Distinct()];
        TraefikSetup.Note(service, labels, targets.Union(exposed).Count(), Existing(service), _into);
        _listing.CheckTraefikNames(service, labels, problems);
        var listing = _listing.Settings(service, _names[service], labels, Existing(service));
        if (moved.Exists(port => port.Protocol == "udp") && networks.Count(network => !network.IsInternal) > 1)
            _into.Change(service.Place, $"service '{service.Name}' may see a node's address instead of the address of its UDP clients",
                $"to keep their address, give '{entry!.Name}' its default route, or put it on no other network that is not internal");
        var ownNames = new List<string> { service.Name };
        var (wanted, copies) = (WantedAliases(service), networks.Count - 1L);
        _into.Input.Budget.Repeat(service.Place, copies * (labels.Count + targets.Count + exposed.Count),
            copies * labels.Sum(label => label.Key.Length + label.Value.Length));
        foreach (var network in networks)
        {
            var aliases = Aliases(service, network.Name, wanted[network.Name]).ToList();
            InputLimit.Aliases.Check(service.Place, aliases.Count);
            ownNames.AddRange(aliases);
            var ports = (network == entry ? moved.Select(port => $"{port}") : targets)
                .Concat(exposed.Except(targets)).ToList();
            InputLimit.Ports.Check(service.Place, ports.Count);
            var before = _own.GetValueOrDefault((network.Name, _names[service]));
            if (network == entry && moved.Count > 0 && _cluster is { IsKnown: true, KeepsClientAddresses: false })
                _into.Change(service.Place, $"service '{service.Name}' will often see a node's address instead of the client's address",
                    $"upgrade all nodes, then run 'overlaynet service update --keep-client-address {_names[service]}'");
            _into.Objects.Add(new FileObject("services", _names[service], ExtensionSettings.Over(
            [
                new("network", network.Name),
                Imported.Several("ports", ports),
                // In Docker, a service's name leads to every port of its containers, whichever ports it lists.
                Imported.Switch("all-ports", ports.Count > 0 && !service.IsDnsrr),
                Imported.One("endpoint-mode", service.IsDnsrr ? "dnsrr" : null),
                Imported.Switch("all-addresses", service.IsDnsrr),
                Imported.One("publish-mode", isHostMode && network == entry ? "host" : null),
                // The backends of an existing service may rely on what they see.
                Imported.Switch("keep-client-address", before?.KeepClientAddress ?? (network == entry && _cluster.KeepsClientAddresses)),
                Imported.Several("aliases", aliases),
                Imported.One("replicas", placement.Replicas > 0 ? Text.Number(placement.Replicas) : null),
                Imported.Several("nodes", placement.Nodes ?? []),
                Imported.Switch("serve-starting", placement.ServeStarting),
                .. listing,
                Imported.Named("labels", labels),
            ], service.Settings))
            { Place = service.Place });
        }
        return new ConvertedService(service, _names[service], kept, SelfResolution.Plan(service, ownNames, _into),
            SearchFirst(service));
    }

    /// <summary>The client's networks on which one of this application's names is, if another of its networks gives that name to another
    /// project's service. DNS tries a container's networks in the order of their names.</summary>
    private List<string> SearchFirst(SourceService client)
    {
        var networks = NetworksOf(client).Select(network => network.Name).ToList();
        var shared = networks.FindAll(_foreignNames.ContainsKey);
        _into.Input.Budget.Repeat(client.Place, (long)networks.Count * shared.Count);
        var clashes = (
            from network in networks
            from other in shared
            from name in Clashes(network, other)
            select (Network: network, Name: name)).ToList();
        foreach (var (network, name) in clashes)
            _into.Note(client.Place, $"service '{client.Name}' also sees another project's service named '{name}'",
                $"the file that --override writes sets 'dns_search', so that the name means '{name}.{network}'; " +
                    "this replaces the host's search domains");
        // With the cluster's domain, other names get their negative answer from the node and not from an upstream server.
        return [.. clashes.Select(clash => $"{clash.Network}.{_cluster.Domain}").Distinct()];
    }

    private List<string> Clashes(string network, string other)
    {
        var (ours, theirs) = (_wanted[network], _foreignNames[other]);
        var both = ours.Count <= theirs.Count ? ours.Keys.Where(theirs.Contains) : theirs.Where(ours.ContainsKey);
        return _clashes.GetValueOrDefault((network, other))
            ?? (_clashes[(network, other)] = [.. both.Where(name => !IsForeign(network, name)).Take(MaxClashNotes)]);
    }

    /// <summary>
    /// One name serves all networks of a service, because a container's label applies to all of them: with a second name in the label, the
    /// container would join the other project's service on the shared network.
    /// </summary>
    private string Name(SourceService service)
    {
        var plain = DockerNames.Service(service.Name);
        var isFirstClaim = _claimed.Add(plain);
        var qualified = isFirstClaim && !_application.IsSwarm ? $"{service.Project}_{service.Name}" : service.Name;
        var fallbacks = new[] { DockerNames.Service(qualified), DockerNames.WithHash(plain, $"{service.Project}/{service.Name}") }
            .Where(name => IsFree(name) && !_plainNames.Contains(name)).ToList();
        // A service that was renamed keeps its name after the clash has ended, because its containers' labels have that name.
        var chosen = fallbacks.Find(name => NetworksOf(service).Any(network => _own.ContainsKey((network.Name, name))))
            ?? (IsFree(plain) ? plain : fallbacks.FirstOrDefault())
            ?? throw new InputException(service.Place, $"service '{service.Name}' and another would be named '{plain}'", "rename one");
        if (chosen != service.Name)
            _into.Rename(service.Place, $"service '{service.Name}'", chosen,
                chosen == plain ? "its name is not valid for a service" : $"another service took the name '{plain}' first",
                $"use '{chosen}' to reach its service VIP from every network");
        return chosen;

        bool IsFree(string name) => !_taken.Contains(name) && !NetworksOf(service).Any(network => IsForeign(network.Name, name));
    }

    private IEnumerable<string> Aliases(SourceService service, string network, IEnumerable<string> wanted)
    {
        foreach (var alias in wanted.Where(alias => alias != _names[service]))
        {
            var isOwnName = alias.Equals(service.Name, StringComparison.OrdinalIgnoreCase);
            var obstacle = DockerNames.Service(alias) != alias ? "a service's alias must be a single DNS label"
                : IsForeign(network, alias) || _placed.Contains((network, alias)) || _wanted[network][alias] > 1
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

    /// <summary>By network, with the service's own name.</summary>
    private ILookup<string, string> WantedAliases(SourceService service) => (
        from attachment in service.Attachments
        from alias in attachment.Aliases.Prepend(service.Name)
        select (Network: _networks[attachment.Network.Name].Name, Alias: alias.ToLowerInvariant()))
        .Distinct().ToLookup(one => one.Network, one => one.Alias);

    /// <summary>What an earlier import made of a service, on the first network that has it; null: the service is new.</summary>
    private Service? Existing(SourceService service) =>
        NetworksOf(service).Select(network => _own.GetValueOrDefault((network.Name, _names[service]))).OfType<Service>().FirstOrDefault();

    private IEnumerable<ConvertedNetwork> NetworksOf(SourceService service) =>
        service.Attachments.Select(attachment => _networks[attachment.Network.Name]).Distinct();

    private bool IsForeign(string network, string name) => _foreignNames.GetValueOrDefault(network)?.Contains(name) == true;

    /// <summary>A service that no named file created is the application's only if its name cannot mean another project's.</summary>
    private ILookup<bool, (string Network, Service Service)> ByOwnership(ExistingCluster cluster)
    {
        HashSet<string?> sets =
            [_into.Set, .. _application.Services.Select(service => service.Project).OfType<string>().Distinct().Select(DockerNames.Set)];
        var unambiguous = (
            from service in _application.Services
            from attachment in service.Attachments
            where _application.IsSwarm || attachment.Network.Scope == NetworkScope.Project
            select (_networks[attachment.Network.Name].Name, DockerNames.Service(service.Name))).ToHashSet();
        return cluster.Services.ToLookup(entry => ExistingCluster.SetOf(entry.Service.Labels) is { } set
            ? sets.Contains(set)
            : unambiguous.Contains((entry.Network, entry.Service.Name)));
    }
}
