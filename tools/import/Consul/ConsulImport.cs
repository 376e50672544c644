using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;
using static OverlayNet.Tools.Import.Consul.ConsulKeys;

namespace OverlayNet.Tools.Import.Consul;

/// <summary>Consul's service definitions. Instances with the same name and the same tags become the backends of one service.</summary>
/// <param name="network">The services' network; null: one is created.</param>
internal sealed class ConsulImport(Imported into, string? network)
{
    // Containers resolve SERVICE.NETWORK, so the name must not be a domain that sites use, as "lan" is.
    public const string OwnNetwork = "from-consul";

    private static readonly (string Key, string Instead)[] NotImported =
    [
        ("connect", "clients connect directly to backends, without a sidecar"),
        ("proxy", "clients connect directly to backends, without a sidecar"),
        ("taggedaddresses", "an external backend has one address"), ("socketpath", "an external backend needs an address"),
        ("token", "OverlayNet has no ACLs"), ("ports", "create a service for each named port"),
    ];

    private static readonly HashSet<string> KnownKeys =
    [
        "name", "id", "kind", "address", "port", "tags", "meta", "weights", "check", "checks", "enabletagoverride", "namespace",
        "partition", "locality", .. NotImported.Select(one => one.Key),
    ];

    private readonly ImportedNames _names = new("service", into, keepUnderscores: true);
    private readonly List<Instance> _instances = [];
    private readonly List<(string? Host, MapNode Check)> _separateChecks = [];

    /// <summary>A file in JSON or HCL.</summary>
    /// <inheritdoc cref="Read(MapNode, string?)"/>
    public void Read(string file, string text, string? host, List<Problem> problems)
    {
        IEnumerable<FileNode?> trees =
            text.AsSpan().TrimStart() is ['{' or '[', ..] ? JsonTree.Read(file, text, problems)
            : new[] { HclTree.Read(file, text, problems) };
        foreach (var tree in trees.OfType<FileNode>())
        {
            if (tree is MapNode map)
                Read(map, host);
            else
                problems.Add(new Problem(tree.Place, "this JSON value is not a Consul definition", "write an object in { }"));
        }
    }

    /// <summary>An agent's configuration, or a definition as the API takes it.</summary>
    /// <param name="host">The address of the agent's host; null: unknown.</param>
    public void Read(MapNode file, string? host)
    {
        foreach (var (place, key, _) in file.Entries)
        {
            if (PastedText.InKey(place, key) is { } pasted)
                into.Note(pasted.Place, pasted.Message, pasted.Remedy);
        }
        if (Find(file, "name") is TextNode && !List(file, "service", "services").Any())
        {
            if (Text(file, "serviceid") is null)
                Add(file, null, host);
            else
                _separateChecks.Add((host, file));
            return;
        }
        foreach (var service in List(file, "service", "services").OfType<MapNode>())
        {
            // service "web" { port = 80 }
            if (service.Entries is [{ Value: MapNode labelled } label] && Find(service, "name") is null)
                Add(labelled, label.Key, host);
            else
                Add(service, null, host);
        }
        _separateChecks.AddRange(List(file, "check", "checks").OfType<MapNode>().Select(check => (host, check)));
    }

    public void Finish()
    {
        var byId = _instances.ToLookup(one => (one.Host, (string?)one.Id));
        // Without their addresses, hosts are told apart only by their directories.
        var byDirectory = _instances.ToLookup(one => (one.Host, (string?)one.Id, Path.GetDirectoryName(one.Definition.Place.File)));
        foreach (var twin in byId.Where(same => same.Key.Host is not null).SelectMany(same => same.Skip(1)))
            into.Note(twin.Definition.Place, $"another service of this host has the ID '{twin.Id}', and Consul registers only the last one",
                "remove the definition that is not in use, and import again");
        foreach (var (host, check) in _separateChecks)
        {
            var beside = byDirectory[(host, Text(check, "serviceid"), Path.GetDirectoryName(check.Place.File))];
            AddSeparate(check, [.. beside.Any() ? beside : byId[(host, Text(check, "serviceid"))]]);
        }
        into.Merge = true;
        _names.Reserved.UnionWith(_instances.Select(one => one.Name));
        if (_instances.Count > 0 && network is null)
            into.Add("networks", OwnNetwork,
                [_instances.Exists(one => one.Address?.Contains(':') == true) ? new Setting("subnet6", "fd63:6f6e::/64") : null]);
        foreach (var same in _instances.GroupBy(one => one.Name))
        {
            var pools = same.GroupBy(one => ConsulLabels.WriteTags([.. one.Tags.Order(StringComparer.Ordinal)])).ToList();
            var common = same.Select(one => one.Tags).Aggregate((shared, tags) => [.. shared.Intersect(tags)]).ToHashSet();
            foreach (var pool in pools)
                AddService([.. pool], common);
        }
    }

    private void Add(MapNode definition, string? label, string? host)
    {
        if ((Text(definition, "name") ?? label ?? Text(definition, "id")) is not { } name)
        {
            into.Note(definition.Place, "this service has no name", "add a name, and import again");
            return;
        }
        if (Text(definition, "kind") is { } kind and not "typical")
        {
            into.Note(definition.Place, $"'{name}' is a {kind}, which is part of Consul's service mesh and is not imported",
                "clients connect directly to backends, without a proxy");
            return;
        }
        foreach (var (place, key, _) in definition.Entries.Where(entry => !KnownKeys.Contains(Bare(entry.Key))))
            into.Note(place, $"a Consul service has no setting '{key}', so it is not imported", "check the file with 'consul validate'");
        foreach (var (key, instead) in NotImported.Where(one => Find(definition, one.Key) is not null))
            into.Note(Find(definition, key)!.Place, $"setting '{key}' of service '{name}' is not imported", instead);
        foreach (var (place, key, _) in List(definition, "meta").OfType<MapNode>().SelectMany(meta => meta.Entries)
            .Where(entry => ConsulLabels.MetaKey(entry.Key) != entry.Key))
            into.Rename(place, $"the metadata key '{key}'", ConsulLabels.MetaKey(key), "Consul does not allow it",
                "check that no other key has that name");
        var (address, port) = (AddressOf(definition, name, host), Text(definition, "port") is { } given and not "0" ? given : null);
        var checks = List(definition, "check", "checks").OfType<MapNode>().Where(check => check.Entries.Count > 0)
            .Select(check => ImportedCheck.Read(check, address, port, into)).OfType<ImportedCheck>();
        _instances.Add(new Instance(definition, host, name, Text(definition, "id") ?? name, address, port,
            [.. List(definition, "tags").OfType<TextNode>().Where(tag => !tag.IsNothing).Select(tag => tag.Text).Distinct()], [.. checks]));
    }

    private string? AddressOf(MapNode definition, string name, string? host)
    {
        var own = Text(definition, "address");
        if (own?.ToLowerInvariant() is not (null or "localhost")
            && !(IPAddress.TryParse(own, out var address) && IPAddress.IsLoopback(address)))
            return own;
        if (host is null)
            into.Note(definition.Place, $"'{name}' uses its Consul agent's address, which is not in the file",
                $"pass --address ADDRESS, or attach the service's containers with 'overlaynet attach --service {name}'");
        else if (own is not null)
            into.Note(definition.Place, $"other hosts cannot reach '{name}' at {own}", $"{host} is used instead");
        return host;
    }

    private void AddSeparate(MapNode check, List<Instance> owners)
    {
        if (Text(check, "serviceid") is not { } id)
            into.Note(check.Place, "this check has no service_id, and checks of a whole host are not imported",
                "make the host a node and register the check there, through /v1/agent/check/register");
        else if (owners.Count == 0)
            into.Note(check.Place, $"this check is for service '{id}', which is not in its host's files", "import both files together");
        foreach (var owner in owners)
        {
            into.Input.Budget.Repeat(check.Place, check);
            if (ImportedCheck.Read(check, owner.Address, owner.Port, into) is { } imported)
                owner.Checks.Add(imported with { Id = imported.Id ?? imported.Name });
        }
    }

    /// <param name="commonTags">Those that all instances of this name have.</param>
    private void AddService(List<Instance> pool, HashSet<string> commonTags)
    {
        var first = pool[0];
        // Hosts may be imported one by one, and the first must not take the plain name for a replica.
        var own = first.Tags.FindAll(tag => ConsulLabels.IsRole(tag) || !commonTags.Contains(tag));
        var name = _names.Add(own.Count > 0 ? null : first.Definition.Place, first.Name, string.Join(' ', own));
        if (own.Count > 0)
            into.Note(first.Definition.Place, $"instances of '{first.Name}' with the tags {string.Join(", ", own)} become service '{name}'",
                $"the Consul API and DNS still list them as {first.Name}");
        var shared = SharedCheck(pool);
        var places = pool.Where(one => one.Address is not null).GroupBy(one => (one.Address, one.Port)).ToList();
        foreach (var twin in places.SelectMany(same => same.Skip(1)))
            into.Note(twin.Definition.Place, $"instance '{twin.Id}' has the address, port and tags of another one", "it is left out");
        var labels = new Dictionary<string, string> { [ConsulLabels.Service] = first.Name };
        if (first.Tags.Count > 0)
            labels[ConsulLabels.Tags] = ConsulLabels.WriteTags(first.Tags);
        foreach (var (key, value) in pool.Where(one => one.Address is null).SelectMany(one => one.Meta))
            labels[ConsulLabels.Meta + key] = value;
        var ports = pool.Select(one => one.Port).OfType<string>();
        into.Add("services", name,
        [
            new("network", network ?? OwnNetwork),
            // The VIP has one port, from which it forwards to each backend's own.
            Imported.Several("ports", places.Count > 0 ? ports.Take(1) : ports),
            into.Backends(pool[0].Definition.Place, places.Select(same => same.First().Backend(shared))),
            .. shared?.Settings ?? [],
            Imported.Named("labels", labels),
        ]);
    }

    /// <returns>The check for the whole service; null: each backend has its own.</returns>
    private ImportedCheck? SharedCheck(List<Instance> pool)
    {
        var ofContainers = pool.Where(one => one.Address is null).SelectMany(one => one.Checks).ToList();
        if (ofContainers.Exists(check => !check.Words.SequenceEqual(ofContainers[0].Words)))
            into.Note(pool[0].Definition.Place, $"'{pool[0].Name}' has several health checks, but containers share their service's one",
                "the first check is used");
        return ofContainers.FirstOrDefault()
            ?? (pool[0].Checks is [{ Id: null, Name: null, FitsService: true } only] && pool.TrueForAll(one => one.HasOnly(only))
                ? only
                : null);
    }

    /// <param name="Address">Null: containers are to take its place.</param>
    private sealed record Instance(MapNode Definition, string? Host, string Name, string Id, string? Address, string? Port,
        List<string> Tags, List<ImportedCheck> Checks)
    {
        public IEnumerable<(string Key, string Value)> Meta => List(Definition, "meta").OfType<MapNode>().SelectMany(meta => meta.Entries)
            .Select(entry => (ConsulLabels.MetaKey(entry.Key), entry.Value is TextNode { IsNothing: false } value ? value.Text : ""));

        public bool HasOnly(ImportedCheck? check) => check is not null && Checks is [var only] && only.Words.SequenceEqual(check.Words);

        public string Backend(ImportedCheck? shared) => ExternalBackend.Join(
        [
            Port is null ? Address! : $"{(Address!.Contains(':') ? $"[{Address}]" : Address)}:{Port}",
            .. List(Definition, "weights").OfType<MapNode>().Select(weights => Text(weights, "passing"))
                .Where(weight => weight is not (null or "1")).Select(weight => $"weight={weight}"),
            $"id={Id}", .. Meta.Select(field => $"meta={field.Key}={field.Value}"),
            .. Host is null || Host == Address ? [] : new[] { $"meta={ConsulLabels.ImportedFrom}={Host}" },
            .. HasOnly(shared) ? [] : Checks.SelectMany(check => check.Words),
        ]);
    }
}
