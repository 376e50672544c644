using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Swarm;

/// <summary>Finds Swarm's overlay networks and services in what its API and <c>docker inspect</c> show.</summary>
internal sealed class SwarmImport(Imported into, List<Problem> problems)
{
    private readonly List<MapNode> _networks = [], _services = [];
    private readonly Dictionary<string, MapNode> _networksById = [], _networksByName = [];

    /// <summary>The stack file's keys for networks that have a name of their own, by that name. Swarm does not record them.</summary>
    public IReadOnlyDictionary<string, string>? NetworkKeys { get; init; }

    /// <param name="answer">A list of networks or services, or one of them.</param>
    public void Read(FileNode answer)
    {
        foreach (var item in answer is ListNode list ? list.Items : [answer])
        {
            if (item is MapNode service && service.Map("Spec")?.Map("TaskTemplate") is not null)
                _services.Add(service);
            else if (item is MapNode network && network.Text("Name") is not null && network["IPAM"] is not null)
                AddNetwork(network);
            else
                into.Note(item.Place, "this JSON value is neither a network nor a service",
                    "pass the output of 'docker network inspect' and 'docker service inspect'");
        }
    }

    /// <param name="onlyStack">Null: everything is imported.</param>
    /// <param name="isClusterKnown">The conversion can tell whether another stack's file has created a shared network.</param>
    /// <param name="forOverride">The result is also for a Compose override file, which belongs to one stack file.</param>
    public SourceApplication Finish(string? onlyStack, bool isClusterKnown, bool forOverride)
    {
        var specs = OnePerName(_services.Where(service => onlyStack is null || StackOf(service.Map("Spec")!) == onlyStack), NameOf);
        var stack = specs.Select(service => StackOf(service.Map("Spec")!)).Distinct().ToList() is [var single] ? single : null;
        if (stack is null && (onlyStack is not null || forOverride))
        {
            var stacks = _services.Select(service => StackOf(service.Map("Spec")!)).OfType<string>().Distinct();
            throw new CommandFailure(ExitCodes.BadInput,
                onlyStack is null ? "--override needs the services of exactly one stack" : $"--stack '{onlyStack}': there is no such stack",
                $"choose one of the stacks with --stack: {Text.Or(string.Join(", ", stacks), "there are none")}");
        }
        var used = specs.SelectMany(Attachments).Select(Target).OfType<MapNode>().ToHashSet();
        var overlays = _networks.Where(network => network.Text("Driver") == "overlay" && !into.IsTrue(network["Ingress"]))
            .Where(network => stack is null || used.Contains(network) || StackOf(network) == stack
                || (onlyStack ?? StackOf(network)) is null);
        var networks = OnePerName(overlays, network => network.Text("Name")!).ConvertAll(network => Network(network, stack, forOverride));
        var byName = networks.ToLookup(network => (string?)network.Name);
        var services = specs.Select(service => Service(service, byName)).OfType<SourceService>().ToList();
        networks = [.. networks.Union(services.SelectMany(service => service.Attachments).Select(attachment => attachment.Network))];
        // If the files of two stacks may both describe a shared network, neither can own it, and so they get no name.
        var isNamed = isClusterKnown || networks.TrueForAll(network => network.Scope == NetworkScope.Project);
        return new SourceApplication(isNamed ? stack : null, networks, services)
        {
            IsSwarm = true,
            Workloads = services.ConvertAll(service => service.Workload),
        };
    }

    private void AddNetwork(MapNode network)
    {
        _networks.Add(network);
        _networksById.TryAdd(network.Text("Id") ?? "", network);
        _networksByName.TryAdd(network.Text("Name")!, network);
    }

    /// <summary>Files may repeat an object. Different objects with one name come from different swarms or times.</summary>
    private List<MapNode> OnePerName(IEnumerable<MapNode> objects, Func<MapNode, string> nameOf)
    {
        var first = new OrderedDictionary<string, MapNode>();
        foreach (var item in objects)
        {
            if (nameOf(item) is var name && !first.TryAdd(name, item) && first[name].Text("Id") != item.Text("Id"))
                into.Note(item.Place, $"'{name}' has the name of another object, at {first[name].Place}, which is used instead",
                    "to import both, rename one of them in the file");
        }
        return [.. first.Values];
    }

    private SourceNetwork Network(MapNode network, string? stack, bool forOverride)
    {
        var (name, owner) = (network.Text("Name")!, StackOf(network));
        var pools = (network.Map("IPAM")?.List("Config") ?? []).OfType<MapNode>().Where(pool => Given(pool, "Subnet") is not null)
            .Select(pool => new SourcePool(pool.Place, pool.Text("Subnet")!, Given(pool, "IPRange"), Given(pool, "Gateway"))).ToList();
        if (pools.Count > 0)
            into.Note(network.Place, $"a container cannot be on Swarm's and on OverlayNet's subnet {pools[0].Subnet} at once",
                $"choose another subnet for '{DockerNames.Network(name)}', or remove Swarm's network first");
        var key = NetworkKeys?.GetValueOrDefault(name) ?? KeyOf(name, stack);
        if (forOverride && key == name && NetworkKeys is null)
            into.Note(network.Place, $"the override file assumes that the stack file's key for network '{name}' is '{name}'",
                "if the key differs, repeat the import with --compose-file STACK_FILE");
        else if (forOverride && key == name && !NetworkKeys!.ContainsKey(name))
            problems.Add(new Problem(network.Place, $"the stack uses the network '{name}', which is not in the files of --compose-file",
                "give the files that the stack was deployed from, with the same environment variables"));
        return new SourceNetwork(network.Place, key, name,
            owner is not null && owner == (stack ?? owner) && KeyOf(name, owner) != name ? NetworkScope.Project : NetworkScope.Shared)
        {
            Pools = pools,
            HasIPv6 = into.IsTrue(network["EnableIPv6"]) ? true : null,
            IsInternal = into.IsTrue(network["Internal"]),
            DriverOptions = network.Map("Options"),
            Labels = Labels(network),
        };
    }

    /// <returns>Null: the service is only on networks that are not imported.</returns>
    private SourceService? Service(MapNode service, ILookup<string?, SourceNetwork> networks)
    {
        var (spec, name) = (service.Map("Spec")!, NameOf(service));
        // Unlike the specification, the endpoint also has the ports that Swarm has chosen for all nodes.
        var ports = (service.Map("Endpoint")?.List("Ports") is { Count: > 0 } open ? open : spec.Map("EndpointSpec")?.List("Ports") ?? [])
            .OfType<MapNode>().Select(Port).OfType<SourcePort>().ToList();
        var attachments = (
            from attachment in Attachments(service)
            from network in networks[Target(attachment)?.Text("Name")]
            select new SourceAttachment(network, [.. attachment.List("Aliases").OfType<TextNode>().Select(alias => alias.Text)])).ToList();
        if (Attachments(service).Count == 0)
        {
            into.Note(service.Place, $"'{name}' is attached only to Swarm's ingress network",
                "the service is imported into the network 'lan'");
            attachments.Add(Added(service, "lan", NetworkScope.Shared, networks));
        }
        else if (attachments.Count == 0)
        {
            into.Note(service.Place, $"'{name}' is not imported, because it is on no overlay network",
                "its containers stay on Docker's networks");
            return null;
        }
        else if (ports.Exists(port => !port.IsHostMode) && attachments.TrueForAll(attachment => attachment.Network.IsInternal))
        {
            into.Note(service.Place, $"'{name}' is only on internal networks, and publishes its ports through Swarm's ingress network",
                $"attach its containers also to '{DockerNames.Network($"{name}-ingress")}', which gives them external connectivity");
            attachments.Add(Added(service, $"{name}-ingress", NetworkScope.Project, networks));
        }
        if (spec.Map("Mode") is { } mode)
            into.Note(mode.Place, $"the containers of '{name}' are started by Swarm, and OverlayNet does not start containers",
                $"start them with Compose (see --override), Nomad or systemd, with the label '{OverrideFile.ServiceLabel}=" +
                    $"{DockerNames.Service(name)}'");
        var container = spec.Map("TaskTemplate")!.Map("ContainerSpec");
        var hostName = container?.Text("Hostname") ?? "";
        var hasTemplate = hostName.Contains("{{", StringComparison.Ordinal);
        if (hasTemplate)
            into.Note(service.Place, $"the host name '{hostName}' of '{name}' is a template that only Swarm expands",
                "the file that --override writes removes it, so each container's host name is its short ID");
        if (container?.List("Env").OfType<TextNode>()
            .FirstOrDefault(variable => variable.Text.Contains("{{", StringComparison.Ordinal)) is { } template)
            into.Note(template.Place, $"the variable {template.Text.Split('=')[0]} of '{name}' is a template that only Swarm expands",
                "give it a value in the stack file before you start the containers with Compose");
        return new SourceService(service.Place, KeyOf(name, StackOf(spec)), name, StackOf(spec), attachments)
        {
            Workload = SwarmWorkloads.Read(service.Place, KeyOf(name, StackOf(spec)), spec),
            Restart = SwarmWorkloads.Restart(spec),
            ContainerLabels = container?.Map("Labels")?.Entries ?? [],
            Texts = [.. (container?.List("Env") ?? []).Concat(container?.List("Args") ?? []).OfType<TextNode>().Select(one => one.Text)],
            Ports = ports,
            IsDnsrr = spec.Map("EndpointSpec")?.Text("Mode")?.ToLowerInvariant() == "dnsrr",
            Labels = Labels(spec),
            MemberOf = OverrideFile.ServicesIn(container?.Map("Labels")),
            HasHostNameTemplate = hasTemplate,
        };
    }

    /// <summary>An attachment that stands in for Swarm's ingress network.</summary>
    private static SourceAttachment Added(MapNode service, string name, NetworkScope scope, ILookup<string?, SourceNetwork> networks) =>
        new(networks[name].FirstOrDefault() ?? new SourceNetwork(service.Place, name, name, scope), []) { IsAdded = true };

    private SourcePort? Port(MapNode port)
    {
        var (published, target) = (port.Text("PublishedPort") ?? "0", port.Text("TargetPort"));
        if (SourcePortRange.Parse(target) is { Count: 1 } inside && (published == "0" || SourcePortRange.Parse(published) is not null))
            return new SourcePort(port.Place, null, SourcePortRange.Parse(published), inside,
                Given(port, "Protocol")?.ToLowerInvariant() ?? "tcp")
            {
                IsHostMode = port.Text("PublishMode")?.ToLowerInvariant() == "host",
            };
        problems.Add(new Problem(port.Place, $"'{published}:{target}' is not a valid port mapping", "use ports from 1 to 65535"));
        return null;
    }

    /// <returns>Null: the input does not have the network.</returns>
    private MapNode? Target(MapNode attachment)
    {
        var target = attachment.Text("Target") ?? "";
        var network = _networksById.GetValueOrDefault(target) ?? _networksByName.GetValueOrDefault(target);
        if (network is null && target != "host")
            problems.Add(new Problem(attachment.Place, $"the network {target} is missing from the input",
                $"add the output of 'docker network inspect {target}'"));
        return network;
    }

    private static List<MapNode> Attachments(MapNode service) =>
        [.. (service.Map("Spec")?.Map("TaskTemplate")?.List("Networks") is { Count: > 0 } tasks
            ? tasks
            : service.Map("Spec")?.List("Networks") ?? []).OfType<MapNode>()];

    private static string NameOf(MapNode service) => service.Map("Spec")!.Text("Name") ?? service.Text("ID") ?? "service";

    private static string? StackOf(MapNode item) => item.Map("Labels") is { } labels ? Given(labels, "com.docker.stack.namespace") : null;

    /// <summary><c>docker stack deploy</c> names objects STACK_KEY.</summary>
    private static string KeyOf(string name, string? stack) =>
        stack is not null && name.StartsWith($"{stack}_", StringComparison.Ordinal) ? name[(stack.Length + 1)..] : name;

    private static string? Given(MapNode item, string key) => item.Text(key) is { Length: > 0 } text ? text : null;

    private static List<MapEntry> Labels(MapNode of) =>
        [.. (of.Map("Labels")?.Entries ?? []).Where(label => !label.Key.StartsWith("com.docker.", StringComparison.Ordinal))];
}
