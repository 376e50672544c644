using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Turns the objects of <see cref="ApplyRequest.Merge"/> into complete ones. Backends join the service that has the same name in the Consul
/// catalog and the same tags. With other tags they get a service of their own, so that no VIP mixes a primary and a replica. Pure.
/// </summary>
internal sealed class MergedObjects
{
    private const string IPv6Suffix = "6";

    private readonly Snapshot _snapshot;
    private readonly HashSet<string> _withoutIPv6 = [];

    // An object keeps its position, by which errors refer to it. One that was merged into another leaves an empty entry.
    private readonly List<WantedObject> _objects;
    private readonly List<Pool> _pools = [];
    private readonly Dictionary<(string Network, string Name, string Tags), Pool> _byTags = [];
    private readonly Dictionary<(string Network, string NameOrAlias), Pool> _byName = [];
    private readonly Dictionary<(string Network, string Stem), int> _lastNumbers = [];
    private readonly HashSet<string?> _networks;
    private RegistryState? _allocation;

    private MergedObjects(Snapshot snapshot, ApplyRequest request, HashSet<int> merged)
    {
        _snapshot = snapshot;
        _objects = [.. request.Objects.Select((item, i) => merged.Contains(i) ? new WantedObject() : item)];
        _networks = [.. _objects.Select(item => item.Network?.Name)];
        var pools = _objects.Index().Where(one => one.Item.Service is not null).Select(one => new Pool(one.Item.Service!, one.Index))
            .UnionBy(WantedObjects.All(snapshot).Where(item => item.Service is not null).Select(item => new Pool(item.Service!, null)),
                pool => (pool.Service.Network, pool.Service.Name));
        foreach (var pool in pools)
            AddPool(pool);
    }

    /// <param name="problems">Gets the objects that cannot be merged.</param>
    public static ApplyRequest Resolve(Snapshot snapshot, ApplyRequest request, List<ApplyProblem> problems)
    {
        if (request.Merge?.ToHashSet() is not { Count: > 0 } positions)
            return request;
        if (positions.Any(i => request.Objects.ElementAtOrDefault(i) is not { Vip: null }))
            throw Refuse.Invalid("invalid-field", "merge", null, "only networks and services can be merged",
                "put floating VIPs into a file without 'merge: true'");
        var merged = new MergedObjects(snapshot, request, positions);
        // Of two definitions of a new network, the one with IPv6 suits both.
        foreach (var i in positions.OrderBy(i => request.Objects[i].Network?.Subnet6 is null).ThenBy(i => i))
        {
            try
            {
                merged.Add(request.Objects[i], i);
            }
            catch (RegistryException e)
            {
                problems.Add(new ApplyProblem { Object = i, Error = e.Error });
            }
        }
        merged.Finish();
        return request with { Objects = merged._objects };
    }

    private void Add(WantedObject item, int position)
    {
        if (item.Network is { } network)
            AddNetwork(network, position);
        if (item.Service is not { } service)
            return;
        service = service with { Network = _snapshot.Find(Kinds.Network, service.Network).Value?.Name ?? service.Network };
        if (_withoutIPv6.Contains(service.Network) && BackendSpecs.Parse(service.Backends).Any(backend => backend.Host.Contains(':')))
            service = service with { Network = service.Network + IPv6Suffix };
        var wanted = new Pool(service, position);
        HashSet<string> replaced = [.. wanted.Members.SelectMany(member => new[] { member.Identity, member.Place })];
        // An import by an earlier release has the same backends, and none of the labels.
        var pool = _byTags.GetValueOrDefault(wanted.TaggedKey)
            ?? (_byName.GetValueOrDefault((service.Network, service.Name)) is { } one
                && one.Key == wanted.Key && one.Service.Name == service.Name && one.Added.Count == 0
                && one.Service.Labels?.ContainsKey(ConsulLabels.Service) != true && one.Service.Backends is [_, ..]
                && IsReplaced(one, replaced) ? one : null);
        if (pool is null)
        {
            wanted.Service = WithFreeName(wanted);
            AddPool(pool = wanted);
        }
        else
        {
            var combined = Combine(pool, wanted, replaced);
            if (_byTags.GetValueOrDefault(pool.TaggedKey) == pool)
                _byTags.Remove(pool.TaggedKey);
            pool.Service = combined;
            _byTags[pool.TaggedKey] = pool;
        }
        pool.Added.UnionWith(replaced);
        pool.Position ??= position;
    }

    private void AddPool(Pool pool)
    {
        _pools.Add(pool);
        _byTags.TryAdd(pool.TaggedKey, pool);
        foreach (var name in (pool.Service.Aliases ?? []).Prepend(pool.Service.Name))
            _byName.TryAdd((pool.Service.Network, name), pool);
    }

    /// <summary>An existing network cannot get an IPv6 subnet, so IPv6 backends then go to a second one.</summary>
    private void AddNetwork(NetworkCreateRequest network, int position)
    {
        var existing = _snapshot.Named(Kinds.Network, network.Name).FirstOrDefault();
        if (existing is { Subnet6: null } && network.Subnet6 is not null)
        {
            _withoutIPv6.Add(network.Name);
            AddNetwork(network with { Name = network.Name + IPv6Suffix }, position);
        }
        else if (_networks.Add(network.Name))
        {
            // Later imports may have IPv4 backends.
            if (existing is null && network is { Subnet6: not null, Subnet: null })
                network = network with { Subnet = TakeSubnet() };
            _objects[position] = new WantedObject { Network = existing is null ? network : WantedObjects.Of(existing) };
        }
    }

    private string TakeSubnet()
    {
        var subnet = SubnetAllocation.NextSubnet(_allocation ??= RegistryState.Of(_snapshot));
        _allocation.UnavailableSubnets++;
        return subnet.ToString();
    }

    private ServiceCreateRequest WithFreeName(Pool pool)
    {
        var service = pool.Service;
        var tagged = DnsLabel.From(string.Join('-', [service.Name, .. pool.Tags.Order(StringComparer.Ordinal)]), true, maxLength: 56);
        var (name, stem) = (_byName.ContainsKey((service.Network, service.Name)) ? tagged : service.Name, (service.Network, tagged));
        while (_byName.ContainsKey((service.Network, name)))
            name = $"{tagged}-{Names.Text(_lastNumbers[stem] = _lastNumbers.GetValueOrDefault(stem, 1) + 1)}";
        return name == service.Name ? service
            : service with { Name = name, Labels = new(service.Labels ?? []) { [ConsulLabels.Service] = pool.Key.Name } };
    }

    /// <summary>If the two have different checks, each backend keeps its own.</summary>
    /// <param name="replaced">The identities and places of the new backends.</param>
    /// <returns>The pool's other settings.</returns>
    private ServiceCreateRequest Combine(Pool pool, Pool other, HashSet<string> replaced)
    {
        var (before, wanted, old, added) = (pool.Service, other.Service, pool.Members, other.Members);
        var (oldCheck, newCheck, health) = (CheckOf(before), CheckOf(wanted), before.Health);
        if (old.Count + added.Count == 0 || IsReplaced(pool, replaced))
            health = wanted.Health;
        else if (newCheck is not null && oldCheck?.Words.SequenceEqual(newCheck.Words) != true)
            added.ForEach(member => member.KeepCheck(newCheck));
        else if (newCheck is null && oldCheck is not null && added.Exists(one => one.Backend.Checks is null) && !HasContainers(before))
        {
            old.ForEach(member => member.KeepCheck(oldCheck));
            health = null;
        }
        old.RemoveAll(member => replaced.Contains(member.Identity) && !replaced.Contains(member.Place));
        foreach (var member in added)
        {
            if (old.FindIndex(one => one.Place == member.Place) is >= 0 and var same)
                old[same] = member;
            else
                old.Add(old.Count < ServiceOptions.MaxBackends ? member : throw BackendSpecs.TooMany(member.Place));
        }
        var labels = (wanted.Labels ?? []).UnionBy((before.Labels ?? []).Where(label => label.Key != ConsulLabels.Tags), one => one.Key);
        return before with { Health = health, Ports = before.Ports ?? wanted.Ports, Labels = new(labels) };
    }

    /// <summary>Writes the changed services. An instance whose tags have changed, as after a promotion, leaves its old one.</summary>
    private void Finish()
    {
        foreach (var siblings in _pools.GroupBy(pool => pool.Key))
        {
            var added = siblings.SelectMany(pool => pool.Added).ToHashSet();
            foreach (var pool in siblings)
            {
                var isChanged = pool.Added.Count > 0;
                if (added.Count > 0)
                    isChanged |= pool.Members.RemoveAll(one => added.Contains(one.Identity) && !pool.Added.Contains(one.Identity)) > 0;
                if (isChanged)
                    pool.Service = pool.Service with { Backends = [.. pool.Members.Select(member => member.Backend.Spec())] };
                if (pool.Position is { } position)
                    _objects[position] = _objects[position] with { Service = pool.Service };
                else if (isChanged)
                    _objects.Add(new WantedObject { Service = pool.Service });
            }
        }
    }

    private bool HasContainers(ServiceCreateRequest service) => _snapshot.Find(Kinds.Network, service.Network).Value is { } network
        && _snapshot.Named(Kinds.Service, service.Name, network.Id).SelectMany(_snapshot.EndpointsOf).Any();

    private static ExternalCheck? CheckOf(ServiceCreateRequest service) =>
        HealthSpecs.Parse(service.Health, null) is { } check ? new ExternalCheck(check, HealthWords.Of(check)!) : null;

    private bool IsReplaced(Pool pool, HashSet<string> replaced) =>
        pool.Members.TrueForAll(member => replaced.Contains(member.Identity)) && !HasContainers(pool.Service);

    private sealed class Member(ExternalBackend backend)
    {
        public ExternalBackend Backend { get; private set; } = backend;

        public string Place { get; } = backend.Place();

        /// <summary>An ID is unique on its host. A backend from an earlier release has none.</summary>
        public string Identity { get; } = backend.Labels?.GetValueOrDefault(ConsulLabels.Id) is { } id
            ? $"{backend.Labels.GetValueOrDefault(ConsulLabels.Meta + ConsulLabels.ImportedFrom, backend.Host)} {id}"
            : backend.Place();

        /// <summary>Makes its service's check its own, unless it has some.</summary>
        public void KeepCheck(ExternalCheck check) => Backend = Backend with { Checks = Backend.Checks ?? [check] };
    }

    private sealed class Pool(ServiceCreateRequest service, int? position)
    {
        public ServiceCreateRequest Service { get; set; } = service;

        /// <summary>Its backends, parsed once for all the hosts that are merged into it.</summary>
        public List<Member> Members => field ??= [.. BackendSpecs.Parse(Service.Backends).Select(backend => new Member(backend))];

        /// <summary>Null: the request does not change it.</summary>
        public int? Position { get; set; } = position;

        /// <summary>What the backends that the request merges into it replace.</summary>
        public HashSet<string> Added { get; } = [];

        public (string Network, string Name) Key { get; } =
            (service.Network, service.Labels?.GetValueOrDefault(ConsulLabels.Service) ?? service.Name);

        public (string Network, string Name, string Tags) TaggedKey =>
            (Key.Network, Key.Name, string.Concat(Tags.Order(StringComparer.Ordinal).Select(tag => $"{tag.Length}:{tag}")));

        public HashSet<string> Tags => [.. ConsulLabels.ReadTags(Service.Labels?.GetValueOrDefault(ConsulLabels.Tags))];
    }
}
