using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store.Etcd.Wire;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Simulation.Daemons;
using OverlayNet.Simulation.Etcd;

namespace OverlayNet.Simulation.Histories;

/// <summary>What must hold throughout a history, and at its end.</summary>
internal sealed class Invariants
{
    // For two stores to notice each other, and for the leases of the older one to end.
    private static readonly TimeSpan FencingTime = TimeSpan.FromSeconds(25);
    private readonly World _world;
    private readonly HashSet<string> _readFiles = [];
    private TimeSpan _brokenAt;

    public Invariants(World world)
    {
        _world = world;
        world.Lan.Clock.Ticking += CheckGates;
        world.Lan.Raft.Replacing = CheckRebuild;
        foreach (var host in world.Hosts)
        {
            host.Starting += daemon => daemon.Follower.Advancing += (known, next) => CheckServing(host, known, next);
            // Most messages take no time here, so an overlap may end before the clock moves.
            host.Starting += daemon => daemon.Fences.GateSet += CheckGates;
        }
    }

    private Ledger Ledger => _world.Ledger;

    /// <param name="isFault">The step that has just been taken may destroy copies.</param>
    public void CheckDurability(bool isFault)
    {
        // Now, because the next fault may destroy them.
        ReadSavedCopies();
        foreach (var (key, name) in Ledger.Writes.Where(write => !Ledger.Saved.Contains(write.Key) && !IsInMemory(write.Key)).ToList())
        {
            if (_world.Hosts.Exists(host => IsOnDisk(host, key)))
                continue;
            Ledger.Writes.Remove(key);
            if (!isFault)
                _world.Fail("durability", $"the last copy of {name} is gone");
        }
    }

    public void CheckAddresses()
    {
        var containers = _world.Hosts.SelectMany(host => host.Containers.Values);
        // A container that starts while there are two registries is unknown to one of them.
        if (Ledger.SplitAt is not null)
            Ledger.Forgettable.UnionWith(containers.Select(endpoint => endpoint.Name));
        RequireDistinct(containers.Where(endpoint => !Ledger.Forgettable.Contains(endpoint.Name)), "running containers");
        foreach (var host in _world.Managers)
        {
            if (host.Daemon!.Registry?.Current is { } registry)
                RequireDistinct(registry.Endpoints.Values, $"on {host.Name},", registry.Services.Values);
        }
    }

    /// <summary>A registry may forget a container, but must not give its address away while it waits for its node's report.</summary>
    public void CheckStart(Endpoint started, List<string> awaitedBefore)
    {
        // A wait that began during the command may have begun after the address was assigned.
        var awaited = _world.Managers.Select(host => host.Daemon!.Registry)
            .Where(registry => registry?.Current.Endpoints.ContainsKey(started.Id) == true)
            .SelectMany(registry => registry!.Nodes.WaitingFor).Intersect(awaitedBefore).ToHashSet();
        var others = _world.Hosts.Where(host => awaited.Contains(host.Name)).SelectMany(host => host.Containers.Values)
            .Where(other => other.NodeId != started.NodeId && other.NetworkId == started.NetworkId);
        if (others.FirstOrDefault(other => Equals(other.Address4, started.Address4)) is { } twin)
            _world.Fail("ownership", $"{started.Name} gets {twin.Address4}, which {twin.Name} has on a node that has not reported yet");
    }

    /// <summary>The cluster has converged on this registry, for now or for good.</summary>
    public void CheckConverged(Host manager, string workerToken)
    {
        var registry = manager.Daemon!.Registry!.Current;
        if (Ledger.Undecided.Contains(workerToken))
            _world.Fail("choice", "a rotated worker token is valid again, although the operator has not chosen that");
        if (Ledger.Undecided.FirstOrDefault(key => Ledger.Writes.ContainsKey(key) && !Has(registry, key)) is { } lost)
            _world.Fail("choice", $"{Ledger.Writes[lost]} is not in the registry, although the operator has not chosen that");
        ReadSavedCopies();
        Ledger.Read(manager.Daemon.Findings.Select(finding => $"{finding.Message}; {finding.Remedy}"));
        if (Ledger.Revoked.Contains(workerToken))
            _world.Fail("revocation", "a rotated worker token is valid again, and nothing has said so");
        if (registry.ValidCatalogTokens.FirstOrDefault(token => Ledger.Revoked.Contains(token.Id)) is { } returned)
            _world.Fail("revocation", $"catalog token {returned.Name} is valid again, and nothing has said so");
        var removed = _world.Members.FindAll(host => host.Daemon!.IsRemoved);
        foreach (var (key, name) in Ledger.Writes)
        {
            if (!Has(registry, key) && !Ledger.Saved.Contains(key) && !removed.Exists(host => IsOnDisk(host, key))
                && !_world.Hosts.Exists(host => IsKeptAside(host, key)))
                _world.Fail("durability", $"{name} is neither in the registry nor in a saved copy that status names");
        }
        foreach (var started in _world.Members.Except(removed).SelectMany(host => host.Containers.Values))
        {
            if (!Ledger.Forgettable.Contains(started.Name)
                && !Equals(registry.Endpoints.GetValueOrDefault(started.Id)?.Address4, started.Address4))
                _world.Fail("serving", $"{started.Name} runs, but the registry does not have it with {started.Address4}");
        }
        RequireDistinct(_world.Members.Except(removed).SelectMany(host =>
            host.Daemon!.Follower.Current.ContainersOn(host.Daemon.Self.NodeId)),
            "connected containers", registry.Services.Values);
    }

    private static bool Has(Snapshot snapshot, string key) =>
        key[(key.IndexOf('/') + 1)..] is var id
        && (snapshot.Networks.ContainsKey(id) || snapshot.Services.ContainsKey(id) || snapshot.Vips.ContainsKey(id));

    private static bool IsOnDisk(Host host, string key) => Has(host.Daemon?.Follower.Saved ?? host.Disk.CachedCopy, key)
        || host.Disk.ReadableStores().Any(store => store.Log.Has(key) && !IsCatchingUp(host, store));

    /// <summary>A member that has never served may have any part of the data, so it counts as no copy.</summary>
    private static bool IsCatchingUp(Host host, MemberData store) =>
        StoreRecord.Load(host.Disk.State) is { Incarnation: 0 } record && host.Disk.Stores.GetValueOrDefault(record.DataDirectory) == store;

    /// <summary><c>status</c> names the files of a store that could not be saved as a backup.</summary>
    private static bool IsKeptAside(Host host, string key) => Directory.Exists($"{host.Disk.State}/previous-stores") && IsOnDisk(host, key);

    private bool IsInMemory(string key) => _world.Hosts.Exists(host => host.Daemon is { } daemon && Has(daemon.Follower.Committed, key));

    private void ReadSavedCopies()
    {
        foreach (var host in _world.Hosts)
        {
            var folder = BackupFolder.In(host.Disk.State);
            if (!Directory.Exists(folder))
                continue;
            foreach (var file in Directory.GetFiles(folder, "before-*").Where(_readFiles.Add))
                Ledger.Saved.UnionWith(BackupFile.Load(file).Content.Select(put => put.Key));
            foreach (var file in new DiscardedCopies(host.Disk.State).All.Select(file => file.FullName).Where(_readFiles.Add))
            {
                var copy = JsonSerializer.Deserialize(File.ReadAllBytes(file), OverlayNetJson.Default.RegistrySnapshot)!;
                Ledger.Saved.UnionWith([.. copy.Networks.Select(one => Kinds.Network.Key(one.Id)),
                    .. copy.Services.Select(one => Kinds.Service.Key(one.Id)), .. copy.Vips.Select(one => Kinds.Vip.Key(one.Id))]);
            }
        }
    }

    private void RequireDistinct(IEnumerable<Endpoint> endpoints, string what, IEnumerable<Service>? services = null)
    {
        var owners = endpoints.Select(one => (one.Name, Address: one.Address4))
            .Concat((services ?? []).Select(one => (one.Name, Address: one.Vip4)));
        if (owners.GroupBy(owner => owner.Address, owner => owner.Name).FirstOrDefault(same => same.Count() > 1) is { } twins)
            _world.Fail("ownership", $"{what} {string.Join(" and ", twins)} have {twins.Key}");
    }

    private void CheckGates()
    {
        if (!_world.IsWhole || Ledger.SplitAt > _brokenAt)
            _brokenAt = _world.Now;
        if (_world.Now - _brokenAt > FencingTime && _world.Serving?.Daemon!.Registry!.IsRolledBack == false)
            Ledger.SplitAt = null;
        if (Ledger.SplitAt is not null && _world.Now - _brokenAt <= FencingTime)
            return;
        var open = _world.Hosts.SelectMany(host => host.Fences?.Open ?? [], (host, address) => (host.Name, Address: address));
        if (open.GroupBy(gate => gate.Address, gate => gate.Name).FirstOrDefault(same => same.Count() > 1) is { } twins)
            _world.Fail("fencing", $"{twins.Key} has open gates on {string.Join(" and ", twins)}");
    }

    private void CheckServing(Host host, Snapshot known, Snapshot next)
    {
        // Apart from a removal, only a choice of the operator takes an object away.
        if (Ledger.Choosing > 0 || (known.Incarnation != next.Incarnation && known.Incarnation <= Ledger.ChosenUpTo))
            return;
        var lost = known.Networks.Values.Where(network => !next.Networks.ContainsKey(network.Id)).Select(network => network.Name)
            .Concat(known.Services.Values.Where(service => !next.Services.ContainsKey(service.Id)).Select(service => service.Name))
            .Concat(known.Vips.Values.Where(vip => !next.Vips.ContainsKey(vip.Id) && !Ledger.Removed.Contains(vip.Id))
                .Select(vip => vip.Name));
        if (lost.FirstOrDefault() is { } name)
            _world.Fail("serving", $"{host.Name} stops serving {name}, which nobody asked for");
    }

    private void CheckRebuild(FakeMember current, Member removed)
    {
        var machine = _world.Lan.At(new Uri(removed.PeerURLs[0]).Host)!;
        var data = machine.Disk.ReadableStores().FirstOrDefault(store => store.MemberId == removed.ID);
        if (data is not null && !removed.IsLearner && current.Log.Continues(data.Log)
            && data.Log.Index >= current.Leader!.Confirmed.GetValueOrDefault(removed.ID) && machine.Etcd?.ExitReason == "stopped")
            _world.Fail("rebuild", $"{machine.Name} discards an intact store, which only has to catch up");
    }
}
