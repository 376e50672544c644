using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;

namespace OverlayNet.Vip.Balancers.Ebpf;

/// <summary>A real server that has left the configuration and still has connections.</summary>
/// <param name="NetworkId">Null when an earlier process removed it: the tables keep no names.</param>
internal sealed record Departed(uint Backend, string? NetworkId, string? ServiceId, string? EndpointId);

/// <summary>
/// The configuration's half of the tables: frontends, services, real servers, slots. Keeps a mirror of what the kernel
/// holds, finds its own again by identity after a restart, and writes only what differs. Not thread-safe.
/// </summary>
internal sealed class SocketServices
{
    private readonly TimeProvider _time;
    private readonly SocketStorage _storage;
    private readonly Dictionary<(string Network, string Service), Served> _services = [];
    private readonly Dictionary<ulong, uint> _serviceByIdentity = [];
    private readonly Dictionary<ulong, uint> _backendByIdentity = [];
    private readonly Dictionary<uint, Departed> _departed = [];
    private readonly Dictionary<uint, Departed> _draining = [];
    private readonly HashSet<uint> _unclaimedServices = [];
    private readonly HashSet<uint> _unclaimedBackends = [];
    private readonly HashSet<(int Start, int Length)> _unclaimedSlots = [];

    // Backends whose connected datagram sockets may no longer agree with the tables, each with the id of its network.
    private readonly Dictionary<uint, string?> _suspects = [];
    private bool _adopting = true;
    private int _pass;

    /// <param name="installed">Called with larger maps when these must grow: has to put programs that use them in place.</param>
    internal SocketServices(SocketMaps maps, TimeProvider time, Action<SocketMaps> installed)
    {
        _time = time;
        _storage = new SocketStorage(maps, time, installed);
        Adopt();
    }

    internal SocketMaps Maps => _storage.Maps;

    internal WaitingSockets Waiting { get; } = new();

    /// <summary>Those whose sockets may still speak to them.</summary>
    internal IReadOnlyCollection<Departed> Departed => _departed.Values;

    internal bool Empty => _services.Count == 0 && _departed.Count == 0 && !_adopting;

    /// <summary>
    /// The network with those services that have moved to another balancer and still have connected sockets. They keep their backends
    /// and lose their VIPs.
    /// </summary>
    internal VipNetwork WithHandedOver(VipNetwork network)
    {
        var busy = network.OtherServices.Where(service => _serviceByIdentity.ContainsKey(Identity(network.Id, service.Id, ""))
            && service.RealServers.Any(real =>
                _backendByIdentity.TryGetValue(Identity(network.Id, service.Id, real.EndpointId), out var backend) && Live(backend) > 0));
        return busy.Select(service => service with { Addresses = [] }).ToList() is { Count: > 0 } kept
            ? network with { Services = [.. network.Services, .. kept] }
            : network;
    }

    /// <summary>The backends whose datagram sockets have to be checked with <see cref="Agrees"/> since the last call.</summary>
    internal List<Departed> TakeSuspects()
    {
        List<Departed> suspects =
            [.. _suspects.Where(entry => Live(entry.Key) > 0).Select(entry => new Departed(entry.Key, entry.Value, null, null))];
        _suspects.Clear();
        return suspects;
    }

    /// <summary>Their sockets could not all be checked, and are due again.</summary>
    internal void Suspect(List<Departed> reals) => reals.ForEach(real => _suspects[real.Backend] = real.NetworkId);

    /// <summary>Whether a connected datagram socket's VIP and port still lead to its peer.</summary>
    internal bool Agrees(SocketOrigin origin, IPEndPoint peer)
    {
        var record = Maps.Backends[(int)origin.Backend];
        var vip = origin.Vip.Address.Unmapped();
        return record.Generation == origin.Generation && (record.Flags & (BackendFlags.Removed | BackendFlags.NoDatagrams)) == 0
            && _services.Values.FirstOrDefault(served => served.Index == record.Service) is { Service: var service } owner
            && service.Addresses.Contains(vip)
            && service.RealServers.Any(real => owner.Backends.GetValueOrDefault(real.EndpointId) == origin.Backend
                && real.KeepsDatagrams(vip.AddressFamily) && service.TargetOf(VipPort.Udp, origin.Vip.Port, real) == peer.Port);
    }

    /// <summary>Makes the tables hold exactly the services of these networks.</summary>
    /// <param name="write">False: only says what would change.</param>
    internal void Apply(IReadOnlyList<VipNetwork> networks, bool write, List<VipChange> changes)
    {
        _pass++;
        foreach (var network in networks)
        {
            foreach (var service in network.Services)
            {
                if (_services.TryGetValue((network.Id, service.Id), out var served)
                    && served.Vni == (uint)network.Vni && Same(served.Service, service))
                    served.Pass = _pass;
                else
                    Reconcile(network, service, served, write, changes);
            }
        }
        foreach (var (key, served) in _services.Where(entry => entry.Value.Pass != _pass).ToArray())
        {
            changes.Add(Change(served.NetworkName, $"service {served.Service.Name} removed"));
            if (write)
                RemoveService(key, served);
        }
        if (_adopting)
            RemoveUnclaimed(write, changes);
        if (!write)
            return;
        _adopting = false;
        _storage.Commit();
    }

    /// <inheritdoc cref="SocketStorage.Audit"/>
    internal int Audit(bool write) => _storage.Audit(write);

    /// <summary>Those of <see cref="Departed"/> whose last connection ended, or whose time is over.</summary>
    internal List<Departed> Due() =>
        [.. _departed.Values.Where(real => Maps.Backends[(int)real.Backend].Deadline <= Now || Live(real.Backend) <= 0)];

    /// <summary>Real servers of weight 0 whose deadline is over and that still have connections. They stay in the tables.</summary>
    internal List<Departed> Overdue()
    {
        var over = _draining.Values.Where(real => Maps.Backends[(int)real.Backend].Deadline <= Now).ToList();
        foreach (var real in over)
        {
            Maps.Backends[(int)real.Backend].Flags |= BackendFlags.NoDatagrams;
            if (Live(real.Backend) <= 0)
                _draining.Remove(real.Backend);
        }
        return [.. over.Where(real => _draining.ContainsKey(real.Backend))];
    }

    /// <summary>What was left of its connections at the deadline has been ended.</summary>
    internal void Cut(Departed real) => _draining.Remove(real.Backend);

    /// <summary>How long until the first of <see cref="Departed"/> or of those at weight 0 is due; null: there are none.</summary>
    internal TimeSpan? NextDue => _departed.Count + _draining.Count == 0 ? null
        : TimeSpan.FromTicks(
            Math.Max(0, _departed.Keys.Concat(_draining.Keys).Min(backend => Maps.Backends[(int)backend].Deadline) - Now) / 100);

    /// <summary>Lets a departed real server's record go; bindings of sockets to it are void from now on.</summary>
    internal void Forget(Departed real)
    {
        _departed.Remove(real.Backend);
        FreeBackend(real.Backend);
    }

    internal long Live(uint backend) => Volatile.Read(ref Maps.Counters[(int)backend].Live);

    /// <summary>The generation of a real server that bindings of sockets must have.</summary>
    internal uint Generation(uint backend) => Maps.Backends[(int)backend].Generation;

    internal IEnumerable<RealServerStatistics> Statistics()
    {
        foreach (var ((network, service), served) in _services)
        {
            foreach (var (endpoint, backend) in served.Backends)
                yield return Row(network, service, endpoint, backend);
        }
        foreach (var real in _departed.Values)
        {
            if (real is { NetworkId: not null, ServiceId: not null, EndpointId: not null })
                yield return Row(real.NetworkId, real.ServiceId, real.EndpointId, real.Backend);
        }
    }

    private long Now => (long)(_time.GetTimestamp() * (1e9 / _time.TimestampFrequency));

    private RealServerStatistics Row(string network, string service, string endpoint, uint backend)
    {
        ref var counters = ref Maps.Counters[(int)backend];
        return new RealServerStatistics(BalancerNames.Ebpf, network, service, endpoint, Math.Max(0, counters.Live), counters.Connections,
            Packets: null);
    }

    private static VipChange Change(string network, string what, bool repaired = false) =>
        new(BalancerNames.Ebpf, network, "sockets", what, repaired);

    private static bool Same(VipService a, VipService b) => ReferenceEquals(a, b)
        || (a.Scheduler == b.Scheduler && a.AffinitySeconds == b.AffinitySeconds && a.DrainSeconds == b.DrainSeconds && a.Name == b.Name
            && a.Addresses.SequenceEqual(b.Addresses) && a.BalancedPorts.SequenceEqual(b.BalancedPorts)
            && a.RealServers.SequenceEqual(b.RealServers));

    private void Adopt()
    {
        for (var i = 1; i < Maps.Services.Length; i++)
        {
            if (Maps.Services[i].Identity is var identity and not 0 && _storage.ServiceIndices.TakeAt(i, 1))
            {
                _serviceByIdentity[identity] = (uint)i;
                _unclaimedServices.Add((uint)i);
            }
        }
        for (var i = 1; i < Maps.Backends.Length; i++)
        {
            if (Maps.Backends[i] is { Identity: var identity and not 0, Generation: not 0 } && _storage.BackendIndices.TakeAt(i, 1))
            {
                _backendByIdentity[identity] = (uint)i;
                _unclaimedBackends.Add((uint)i);
            }
        }
        foreach (var value in _storage.Frontends.Values)
        {
            var range = ((int)value.SlotBase, (int)value.SlotCount);
            if (value.SlotCount > 0 && _unclaimedSlots.Add(range) && !_storage.SlotIndices.TakeAt(range.Item1, range.Item2))
                _unclaimedSlots.Remove(range);
        }
    }

    private void Reconcile(VipNetwork network, VipService service, Served? served, bool write, List<VipChange> changes)
    {
        var identity = Identity(network.Id, service.Id, "");
        var known = _serviceByIdentity.TryGetValue(identity, out var index);
        if (!known)
        {
            changes.Add(Change(network.Name, $"service {service.Name} added"));
            if (!write)
                return;
            index = (uint)_storage.Take(_storage.ServiceIndices, 1);
            Maps.Services[(int)index] = new ServiceRecord { Identity = identity, Turn = RandomTurn(), Turn6 = RandomTurn() };
            _serviceByIdentity[identity] = index;
        }
        _unclaimedServices.Remove(index);
        var next = new Served { Service = service, NetworkName = network.Name, Vni = (uint)network.Vni, Index = index, Pass = _pass };
        if (served is not null && !write)
            served.Pass = _pass;

        var said = changes.Count;
        foreach (var real in service.RealServers)
        {
            if (ReconcileBackend(network, service, real, index, write, said: known ? changes : null) is { } backend)
                next.Backends[real.EndpointId] = backend;
        }
        foreach (var (endpoint, backend) in served?.Backends ?? [])
        {
            if (next.Backends.ContainsKey(endpoint))
                continue;
            changes.Add(Change(network.Name, $"service {service.Name}: backend {endpoint} removed"));
            if (write)
                Depart(new Departed(backend, network.Id, service.Id, endpoint), service.DrainSeconds);
        }
        ReconcileFrontends(network, service, served, next, write, changed: known && changes.Count == said ? changes : null);
        if (!write)
            return;
        _services[(network.Id, service.Id)] = next;
        Waiting.Note(network.Id, served?.Service, service);
        if (served?.Service is not { } old || !old.Addresses.SequenceEqual(service.Addresses)
            || !old.BalancedPorts.SequenceEqual(service.BalancedPorts))
        {
            foreach (var backend in next.Backends.Values)
                _suspects[backend] = network.Id;
        }
    }

    private uint? ReconcileBackend(VipNetwork network, VipService service, RealServer real, uint index, bool write, List<VipChange>? said)
    {
        var identity = Identity(network.Id, service.Id, real.EndpointId);
        var wanted = new BackendRecord
        {
            Identity = identity,
            Flags = FlagsOf(real),
            Address4 = NetworkOrder.Address4(real.Address4),
            Address6 = real.Address6 is null ? default : Address16.From(real.Address6),
            Service = index,
        };
        if (_backendByIdentity.TryGetValue(identity, out var backend))
        {
            ref var record = ref Maps.Backends[(int)backend];
            // With another address it is another real server to the sockets that are bound to it.
            if (record.Address4 == wanted.Address4 && record.Address6 == wanted.Address6)
            {
                _unclaimedBackends.Remove(backend);
                if (real.Drains && record.Deadline != 0)
                    wanted.Flags |= record.Flags & BackendFlags.NoDatagrams;
                // After a restart its drain goes on where it was: the deadline is in the tables.
                if (write && real.Drains && record.Deadline != 0 && record.Flags == wanted.Flags)
                    _draining.TryAdd(backend, new Departed(backend, network.Id, service.Id, real.EndpointId));
                if (record.Flags == wanted.Flags && (record.Deadline != 0) == real.Drains && record.Service == index)
                    return backend;
                said?.Add(Change(network.Name, $"service {service.Name}: backend {real.EndpointId} " +
                    $"{(real.Weight > 0 ? "takes" : "takes no")} new connections"));
                if (write)
                {
                    record.Service = index;
                    record.Flags = wanted.Flags;
                    _departed.Remove(backend);
                    _suspects[backend] = network.Id;
                    Drain(ref record, new Departed(backend, network.Id, service.Id, real.EndpointId), real.Drains, service.DrainSeconds);
                }
                return backend;
            }
            if (write)
            {
                _unclaimedBackends.Remove(backend);
                Depart(new Departed(backend, network.Id, service.Id, real.EndpointId), 0);
            }
        }
        said?.Add(Change(network.Name, $"service {service.Name}: backend {real.EndpointId} added"));
        if (!write)
            return null;
        backend = (uint)_storage.Take(_storage.BackendIndices, 1);
        wanted.Generation = NextGeneration();
        Maps.Counters[(int)backend] = default;
        Drain(ref wanted, new Departed(backend, network.Id, service.Id, real.EndpointId), real.Drains, service.DrainSeconds);
        Maps.Backends[(int)backend] = wanted;
        _backendByIdentity[identity] = backend;
        return backend;
    }

    private static BackendFlags FlagsOf(RealServer real) => (BackendFlags)((uint)NetworkOrder.Port(real.Port) << 16)
        | (real.Weight > 0 ? BackendFlags.Accepts : real.Failed || real.Standby ? BackendFlags.NoDatagrams : BackendFlags.None)
        | real.Skips switch
        {
            AddressFamily.InterNetwork => BackendFlags.SkipsFour,
            AddressFamily.InterNetworkV6 => BackendFlags.SkipsSix,
            _ => BackendFlags.None,
        };

    /// <summary>At weight 0 its connections have until the deadline; one that drained already keeps it.</summary>
    private void Drain(ref BackendRecord record, Departed real, bool drains, int seconds)
    {
        if (!drains)
        {
            record.Deadline = 0;
            _draining.Remove(real.Backend);
            return;
        }
        if (record.Deadline == 0)
            record.Deadline = DeadlineIn(seconds);
        _draining[real.Backend] = real;
    }

    private long DeadlineIn(int seconds) => Now + Math.Max(0, seconds) * 1_000_000_000L;

    private void ReconcileFrontends(VipNetwork network, VipService service, Served? served, Served next, bool write,
        List<VipChange>? changed)
    {
        foreach (var address in service.Addresses)
        {
            var six = address.AddressFamily == AddressFamily.InterNetworkV6;
            var (slots, even) = AliasTable.Build(
            [
                .. service.RealServers
                    .Where(real => next.Backends.ContainsKey(real.EndpointId) && real.AddressIn(address.AddressFamily) is not null)
                    .Select(real => (next.Backends[real.EndpointId],
                        Math.Min(real.WeightIn(address.AddressFamily), service.Scheduler == "rr" ? 1 : int.MaxValue))),
            ]);
            var anywhere = new FrontendKey(Address16.From(address), (uint)network.Vni, 0, 0);
            var range = PlaceSlots(anywhere, slots, write);
            var byClient = service.Scheduler is "sh" or "mh";
            var value = new Frontend(
                (uint)range.Start, (uint)slots.Length, next.Index,
                byClient ? uint.MaxValue : (uint)Math.Max(0, service.AffinitySeconds), 0,
                (even ? FrontendFlags.Even : 0) | (byClient ? FrontendFlags.ByClient : 0) | (six ? FrontendFlags.Six : 0));
            if (range.Length > 0)
                next.Slots.Add(range);
            Want(anywhere, service.BalancedPorts.Count > 0 ? value with { Flags = value.Flags | FrontendFlags.PortsOnly } : value);
            foreach (var port in service.BalancedPorts)
                Want(anywhere with { Port = NetworkOrder.Port(port.Port), Protocol = port.Protocol },
                    value with { Target = NetworkOrder.Port(port.Target) });
        }
        foreach (var key in served?.Frontends.Except(next.Frontends) ?? [])
        {
            changed?.Add(Change(network.Name, $"service {service.Name}: frontend (service VIP and port) removed"));
            changed = null;
            if (write)
                _storage.Remove([key]);
        }
        if (write)
            _storage.ReleaseSlots(served?.Slots.Except(next.Slots) ?? []);

        void Want(FrontendKey key, Frontend value)
        {
            next.Frontends.Add(key);
            if (_storage.Frontends.TryGetValue(key, out var have) && have == value)
                return;
            changed?.Add(Change(network.Name, $"service {service.Name}: frontend (service VIP and port) changed"));
            changed = null;
            if (write)
                _storage.Set(key, value);
        }
    }

    /// <returns>Where those slots are: at the frontend's present place when that holds them already, else a new one.</returns>
    private (int Start, int Length) PlaceSlots(FrontendKey anywhere, Slot[] slots, bool write)
    {
        if (slots.Length == 0)
            return (0, 0);
        if (_storage.Frontends.TryGetValue(anywhere, out var have) && have.SlotCount == slots.Length)
        {
            var same = true;
            for (var i = 0; i < slots.Length && same; i++)
                same = Maps.Slots[(int)have.SlotBase + i] == slots[i];
            var range = ((int)have.SlotBase, slots.Length);
            if (same)
            {
                _unclaimedSlots.Remove(range);
                return range;
            }
        }
        if (!write)
            return (-1, slots.Length);
        var start = _storage.Take(_storage.SlotIndices, slots.Length);
        for (var i = 0; i < slots.Length; i++)
            Maps.Slots[start + i] = slots[i];
        return (start, slots.Length);
    }

    private void RemoveService((string Network, string Service) key, Served served)
    {
        _services.Remove(key);
        _storage.Remove(served.Frontends);
        _storage.ReleaseSlots(served.Slots);
        foreach (var (endpoint, backend) in served.Backends)
            Depart(new Departed(backend, key.Network, key.Service, endpoint), served.Service.DrainSeconds);
        FreeService(served.Index);
    }

    /// <summary>What an earlier process left and the configuration no longer has.</summary>
    private void RemoveUnclaimed(bool write, List<VipChange> changes)
    {
        var wanted = _services.Values.SelectMany(served => served.Frontends).ToHashSet();
        var stale = _storage.Frontends.Keys.Where(key => !wanted.Contains(key)).ToArray();
        foreach (var service in _unclaimedServices)
            changes.Add(Change("(no longer known)", $"leftover entries of a deleted service (internal ID {service}) " +
                "removed from the BPF maps"));
        if (!write)
            return;
        _storage.Remove(stale);
        _storage.ReleaseSlots(_unclaimedSlots);
        foreach (var backend in _unclaimedBackends)
            Depart(new Departed(backend, null, null, null), new VipService { Id = "", Name = "", Addresses = [] }.DrainSeconds);
        foreach (var service in _unclaimedServices)
            FreeService(service);
        _unclaimedServices.Clear();
        _unclaimedBackends.Clear();
        _unclaimedSlots.Clear();
    }

    /// <summary>No new connections, datagrams go elsewhere at once, and from the deadline on nothing is left.</summary>
    private void Depart(Departed real, int drainSeconds)
    {
        ref var record = ref Maps.Backends[(int)real.Backend];
        // One that was leaving already keeps its deadline: a restarted daemon does not begin again.
        if (record.Deadline == 0)
            record.Deadline = DeadlineIn(drainSeconds);
        record.Flags = BackendFlags.Removed;
        _draining.Remove(real.Backend);
        _departed[real.Backend] = real;
        _suspects[real.Backend] = real.NetworkId;
    }

    private void FreeService(uint index)
    {
        _serviceByIdentity.Remove(Maps.Services[(int)index].Identity);
        Maps.Services[(int)index].Identity = 0;
        _storage.Release(_storage.ServiceIndices, (int)index, 1);
    }

    private void FreeBackend(uint index)
    {
        ref var record = ref Maps.Backends[(int)index];
        Volatile.Write(ref record.Generation, 0);
        if (_backendByIdentity.TryGetValue(record.Identity, out var current) && current == index)
            _backendByIdentity.Remove(record.Identity);
        record.Identity = 0;
        record.Deadline = 0;
        _storage.Release(_storage.BackendIndices, (int)index, 1);
    }

    private static ulong RandomTurn() => BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8));

    /// <summary>Numbers never come twice, also over restarts: the counter is kept with the (else unused) service 0.</summary>
    private uint NextGeneration() => (uint)++Maps.Services[0].Turn;

    /// <summary>FNV-1a over the three names: 64 bits are plenty for the few hundred thousand objects of one node.</summary>
    private static ulong Identity(string network, string service, string endpoint)
    {
        var hash = 0xcbf29ce484222325;
        foreach (var name in (ReadOnlySpan<string>)[network, service, endpoint])
        {
            foreach (var character in name)
                hash = (hash ^ character) * 0x100000001b3;
            hash = (hash ^ 0xffff) * 0x100000001b3;
        }
        return hash == 0 ? 1 : hash;
    }

    private sealed class Served
    {
        internal required VipService Service { get; init; }
        internal required string NetworkName { get; init; }
        internal required uint Vni { get; init; }
        internal required uint Index { get; init; }
        internal int Pass { get; set; }
        internal Dictionary<string, uint> Backends { get; } = [];
        internal List<FrontendKey> Frontends { get; } = [];
        internal List<(int Start, int Length)> Slots { get; } = [];
    }
}
