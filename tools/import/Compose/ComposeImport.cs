using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Finds the networks and services of a Compose project. What runs in the containers, health checks included, stays with
/// Docker.</summary>
internal sealed class ComposeImport(ComposeProject project, Imported into, List<Problem> problems)
{
    private const string Default = "default";
    private readonly ComposeHostUse _hostUse = new(project, into.Input);

    private sealed record Service(Place Place, string Name, MapNode Settings, IReadOnlyList<MapEntry> Networks, Workload Workload);

    private sealed record Relations(ILookup<string, SourceNetwork> Networks, ILookup<(string Service, string Network), string> Links,
        ILookup<string?, MapNode> ByNetworkMode);

    public HostDocker Docker { get; init; } = HostDocker.None;

    public ComposeExtension Extension => field ??= ComposeExtension.Read(project, problems);

    private ComposeWorkloads Workloads => field ??= new(project, Extension.IsSwarmStack, problems);

    public SourceApplication Read()
    {
        var entries = (project.Document.Map("services")?.Entries ?? []).ToLookup(IsActive);
        var services = entries[true].Select(entry => new Service(entry.Place, entry.Key, SettingsOf(entry), NetworksOf(entry),
            Workloads.Read(entry.Place, entry.Key, SettingsOf(entry)))).ToList();
        var attachments = services.SelectMany(service => service.Networks).ToLookup(attachment => attachment.Key);
        var declared = (project.Document.Map("networks")?.Entries ?? []).ToList();
        foreach (var attachment in attachments.ExceptBy([.. declared.Select(entry => entry.Key)], one => one.Key).Select(Enumerable.First))
        {
            if (attachment.Key == Default)
                declared.Add(attachment with { Value = new MapNode(attachment.Place, []) });
            else
                problems.Add(new Problem(attachment.Place, $"the network '{attachment.Key}' is used but not defined",
                    "add it to the top-level 'networks'"));
        }
        var replicas = services.SelectMany(service => service.Networks, (service, network) => (network.Key, service.Workload.Replicas))
            .ToLookup(one => one.Key, one => one.Replicas ?? 1L);
        var networks = declared.Select(entry => Network(entry, [.. attachments[entry.Key].Select(SettingsOf)], replicas[entry.Key].Sum()))
            .OfType<SourceNetwork>().ToList();
        var relations = new Relations(networks.ToLookup(network => network.Key), LinkAliases(services),
            services.ToLookup(service => service.Settings.Text("network_mode"), service => service.Settings));
        return new SourceApplication(project.Name, networks,
            [.. services.Select(service => Convert(service, relations)).OfType<SourceService>()])
        {
            IsSwarm = Extension.IsSwarmStack,
            IsCompose = true,
            Workloads = services.ConvertAll(service => service.Workload),
            FloatingVips = Extension.FloatingVips,
            OtherPorts = [.. entries[false].Select(entry => (entry.Key, Ports: InheritingPorts(entry))).Where(one => one.Ports.Count > 0)],
        };
    }

    private bool IsActive(MapEntry service)
    {
        var profiles = Texts(SettingsOf(service), "profiles").ToList();
        if (profiles.Count == 0 || project.Profiles.Contains("*") || profiles.Intersect(project.Profiles).Any())
            return true;
        into.Note(service.Place, $"service '{service.Key}' is not imported, because none of its profiles is active",
            $"to import it, add --profile {profiles[0]}");
        return false;
    }

    private IReadOnlyList<MapEntry> NetworksOf(MapEntry service)
    {
        var settings = SettingsOf(service);
        var networks = settings.Map("networks")?.Entries ?? [];
        if (settings["network_mode"] is not TextNode { Text.Length: > 0 } mode)
            return networks.Count > 0 || settings["provider"] is not null
                ? networks
                : [new MapEntry(service.Place, Default, new MapNode(service.Place, []))];
        if (networks.Count > 0)
            problems.Add(new Problem(mode.Place, $"service '{service.Key}' sets both network_mode and networks", "remove one of the two"));
        into.Note(mode.Place, $"service '{service.Key}' is not imported, because it sets network_mode ({mode.Text})",
            mode.Text.Split(':', 2) is ["service", var other]
                ? $"clients reach it by the name of service '{other}', as in Compose"
                : "its containers stay as they are; to import it, remove network_mode");
        return [];
    }

    /// <summary>The keys of the networks whose names do not follow from the project's, by name.</summary>
    public Dictionary<string, string> NetworkKeys() => (
        from entry in project.Document.Map("networks")?.Entries ?? []
        let settings = SettingsOf(entry)
        let name = GivenName(settings) ?? (IsExternal(settings) ? entry.Key : null)
        where name is not null
        select (name, entry.Key)).DistinctBy(pair => pair.name).ToDictionary();

    private string DockerName(string key, MapNode network) => GivenName(network) ?? (IsExternal(network) ? key : $"{project.Name}_{key}");

    private bool IsExternal(MapNode network) => network["external"] is MapNode || Boolean(network, "external") == true;

    private static string? GivenName(MapNode network) =>
        new[] { network.Text("name"), network.Map("external")?.Text("name") }.FirstOrDefault(name => name is { Length: > 0 });

    /// <returns>Null: the network stays with Docker.</returns>
    private SourceNetwork? Network(MapEntry entry, List<MapNode> attachments, long containers)
    {
        var settings = SettingsOf(entry);
        var (isExternal, given) = (IsExternal(settings), GivenName(settings));
        var name = DockerName(entry.Key, settings);
        var reason = attachments.Count == 0 ? "no imported service uses it"
            : isExternal && name is "bridge" or "host" or "none" ? "it is one of Docker's predefined networks"
            : (isExternal ? Docker.Networks.GetValueOrDefault(name)?.Driver : settings.Text("driver")) is { } driver
                and not ("" or "bridge" or "overlay" or "overlaynet" or "default")
                ? $"it has the driver {driver}"
                : null;
        if (reason is not null)
        {
            into.Note(entry.Place, $"the network '{name}' is not imported, because {reason}", "it stays a Docker network");
            return null;
        }
        if (Docker.Bridges.ContainsKey(name) && DockerNames.Network(name) == name)
            into.Note(entry.Place, $"Docker has a bridge network named '{name}', which the containers would join instead of the cluster's",
                $"stop its containers and run 'docker network rm {name}' on each host before you start the project");
        var own = ExtensionSettings.Read(settings[ExtensionSettings.Key], ExtensionSettings.OfComposeNetworks, problems);
        if (isExternal)
            return new SourceNetwork(entry.Place, entry.Key, name, NetworkScope.External)
            {
                IsInternal = Docker.Networks.GetValueOrDefault(name)?.IsInternal == true,
                Settings = own,
            };
        if (Boolean(settings, "enable_ipv4") == false)
            into.Note(settings["enable_ipv4"]!.Place, $"'enable_ipv4: false' of network '{name}' is not imported",
                "the network also has IPv4");
        if (settings.Map("ipam")?["driver"] is TextNode { Text: not ("default" or "overlaynet") } ipam)
            into.Note(ipam.Place, $"the IPAM driver '{ipam.Text}' is not imported", "OverlayNet assigns the network's addresses");
        var pools = (settings.Map("ipam")?.List("config") ?? []).OfType<MapNode>().Where(pool => NonEmpty(pool, "subnet") is not null)
            .ToList();
        var statics = attachments.Select(attachment => attachment["ipv4_address"])
            .Concat(attachments.Select(attachment => attachment["ipv6_address"]))
            .Concat(pools.SelectMany(pool => pool.Map("aux_addresses")?.Entries ?? []).Select(address => address.Value));
        return new SourceNetwork(entry.Place, entry.Key, name, given is null ? NetworkScope.Project : NetworkScope.Shared)
        {
            Pools = [.. pools.Select(pool =>
                new SourcePool(pool.Place, pool.Text("subnet")!, NonEmpty(pool, "ip_range"), NonEmpty(pool, "gateway")))],
            StaticAddresses = [.. statics.OfType<TextNode>().Select(text => IPAddress.TryParse(text.Text, out var address) ? address : null)
                .OfType<IPAddress>()],
            AddressesNeeded = attachments.Count + containers,
            HasIPv6 = Boolean(settings, "enable_ipv6"),
            IsInternal = Boolean(settings, "internal") == true,
            DriverOptions = settings.Map("driver_opts"),
            Settings = own,
            Labels = settings.Map("labels")?.Entries ?? [],
        };
    }

    /// <returns>Null: the service is on no imported network.</returns>
    private SourceService? Convert(Service service, Relations relations)
    {
        var attachments = (
            from attachment in service.Networks
            from network in relations.Networks[attachment.Key]
            select new SourceAttachment(network,
                [service.Name, .. Texts(SettingsOf(attachment), "aliases"), .. relations.Links[(service.Name, network.Key)]])).ToList();
        var (settings, deploy) = (service.Settings, service.Settings.Map("deploy"));
        var own = ExtensionSettings.Read(settings[ExtensionSettings.Key], ExtensionSettings.OfComposeServices, problems);
        if (attachments.Count == 0 && own is [var unused, ..])
            problems.Add(new Problem(unused.Place!, $"service '{service.Name}' is on no overlay network, so its settings cannot apply",
                $"remove its {ExtensionSettings.Key}"));
        if (attachments.Count == 0)
            return null;
        NoteLimits(service);
        if (deploy?["endpoint_mode"] is TextNode mode && mode.Text.ToLowerInvariant() is not ("vip" or "dnsrr" or ""))
            problems.Add(new Problem(mode.Place, $"there is no endpoint mode '{mode.Text}'", "write vip or dnsrr"));
        var name = Extension.IsSwarmStack ? $"{project.Name}_{service.Name}" : service.Name;
        return new SourceService(service.Place, service.Name, name, project.Name, attachments)
        {
            Workload = service.Workload,
            Settings = own,
            Restart = Workloads.RestartOf(service.Name, settings),
            ContainerLabels = settings.Map("labels")?.Entries ?? [],
            Texts = [.. (settings.Map("environment")?.Entries ?? []).Select(entry => $"{entry.Key}={(entry.Value as TextNode)?.Text}"),
                settings.Text("command") ?? ""],
            HasDockerSocket = settings.List("volumes").Select(volume => (volume as MapNode)?.Text("target") ?? (volume as TextNode)?.Text)
                .Any(mount => mount?.Contains("/docker.sock", StringComparison.Ordinal) == true),
            Ports = Ports(settings, DefaultBindAddress(service.Networks.Select(network => network.Key))),
            Exposed = ComposePorts.Exposed(settings, into),
            IsDnsrr = deploy?.Text("endpoint_mode")?.ToLowerInvariant() == "dnsrr",
            Labels = deploy?.Map("labels")?.Entries ?? [],
            HostUse = _hostUse.Read(settings, relations.ByNetworkMode[$"service:{service.Name}"]),
            MemberOf = OverrideFile.ServicesIn(settings.Map("labels")),
        };
    }

    private List<SourcePort> Ports(MapNode settings, string? defaultAddress) =>
    [
        .. ComposePorts.Published(settings, problems).Select(port => port.Address is null or "0.0.0.0" && defaultAddress is not null
            ? port with { Address = defaultAddress, InheritsAddress = true }
            : port),
    ];

    /// <summary>The ports of a service that is not imported, if any of them gets its address from a bridge.</summary>
    private List<SourcePort> InheritingPorts(MapEntry service)
    {
        var settings = SettingsOf(service);
        var keys = (settings.Map("networks")?.Entries ?? []).Select(network => network.Key).DefaultIfEmpty(Default);
        return settings["network_mode"] is null && DefaultBindAddress(keys) is { } address
            && Ports(settings, address) is var ports && ports.Exists(port => port.InheritsAddress) ? ports : [];
    }

    /// <summary>A bridge can bind its containers' ports to one address, which the ports must state once it is gone.</summary>
    private string? DefaultBindAddress(IEnumerable<string> networkKeys) => (
        from key in networkKeys
        let network = project.Document.Map("networks")?.Map(key) ?? new MapNode(project.Document.Place, [])
        let isBridge = !IsExternal(network) && network.Text("driver") is null or "" or "bridge" or "default"
        select network.Map("driver_opts")?.Text(SourceNetwork.BindAddressOption)
            ?? Docker.Bridges.GetValueOrDefault(DockerName(key, network)) ?? (isBridge ? Docker.DefaultBindAddress : null))
        .FirstOrDefault(address => address is { Length: > 0 } and not "0.0.0.0");

    /// <summary>The names that others give a service with <c>links: [SERVICE:ALIAS]</c>, on each network that both are on.</summary>
    private ILookup<(string Service, string Network), string> LinkAliases(List<Service> all)
    {
        var networks = all.ToDictionary(service => service.Name, service => service.Networks.Select(network => network.Key).ToHashSet());
        return (from client in all
                from link in Texts(client.Settings, "links").Select(link => link.Split(':', 2))
                from network in Shared(client, networks[client.Name], networks.GetValueOrDefault(link[0], []))
                select (Key: (link[0], network), Alias: link[^1])).ToLookup(one => one.Key, one => one.Alias);

        IEnumerable<string> Shared(Service client, HashSet<string> a, HashSet<string> b)
        {
            into.Input.Budget.Repeat(client.Place, Math.Min(a.Count, b.Count));
            return a.Count < b.Count ? a.Where(b.Contains) : b.Where(a.Contains);
        }
    }

    private void NoteLimits(Service service)
    {
        if (service.Settings["external_links"] is { } links)
            into.Note(links.Place, $"'external_links' of service '{service.Name}' applies only to containers on the same host",
                "attach both containers to the same network, and use the other container's own name");
        foreach (var settings in service.Networks.Select(SettingsOf).Prepend(service.Settings))
        {
            if (settings["mac_address"] is { } mac)
                into.Note(mac.Place, $"service '{service.Name}' sets a MAC address, but OverlayNet derives it from the IP address",
                    "remove mac_address");
            if (settings["interface_name"] is { } name)
                into.Note(name.Place, $"service '{service.Name}' names an interface, which Docker does not let a network plugin do",
                    "remove interface_name, or the container will not start");
        }
    }

    private bool? Boolean(MapNode settings, string key)
    {
        if (settings[key] is not TextNode value)
            return null;
        var parsed = Booleans.Parse(value.Text);
        if (parsed is null)
            problems.Add(new Problem(value.Place, $"'{value.Text}' is neither true nor false", $"write '{key}: true' or '{key}: false'"));
        return parsed;
    }

    private static string? NonEmpty(MapNode settings, string key) => settings.Text(key) is { Length: > 0 } text ? text : null;

    private static MapNode SettingsOf(MapEntry entry) => entry.Value as MapNode ?? new MapNode(entry.Place, []);

    private static IEnumerable<string> Texts(MapNode settings, string key) =>
        settings.List(key).OfType<TextNode>().Select(item => item.Text).Where(text => text.Length > 0);
}
