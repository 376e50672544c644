using System.Globalization;
using System.Net;
using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>A transaction being put together from what is in memory; the guards make sure that it still was so.</summary>
internal sealed class Draft(RegistryState state, long nowUnixMs, TimeSpan quarantine)
{
    /// <summary>Objects that a bulk change puts into one transaction.</summary>
    public const int MaxChunk = 20;

    public const string SubnetFull = "subnet-full";

    private readonly Dictionary<string, Guard> _guards = new(StringComparer.Ordinal);
    private readonly Dictionary<string, Put> _puts = new(StringComparer.Ordinal);
    private readonly Dictionary<string, object> _objects = new(StringComparer.Ordinal);
    private readonly HashSet<string> _deletes = new(StringComparer.Ordinal);
    private readonly List<(AddressTable Table, IPAddress Address)> _pending = [];

    public RegistryState State { get; } = state;

    public Snapshot Snapshot => State.Snapshot;

    public long NowUnixMs { get; } = nowUnixMs;

    /// <summary>It takes in a node's report after a restore, and so may allocate addresses while other reports are missing.</summary>
    public bool IsRestoring { get; set; }

    /// <inheritdoc cref="ClusterRegistryOptions.IsRolledBack"/>
    public bool IsRolledBack { get; init; }

    public Precondition? CheckedPrecondition { get; private set; }

    public bool IsEmpty => _puts.Count == 0 && _deletes.Count == 0;

    /// <summary>The nodes, peers, networks, services, endpoints and floating VIPs that it would store.</summary>
    public IEnumerable<object> Objects => _objects.Values;

    /// <summary>Running containers may have addresses that seem to be free.</summary>
    private bool MayLackAddresses => IsRolledBack || State.Waiting.Count > 0 || !State.Diverged.IsEmpty;

    /// <summary>The objects of a kind that it would delete.</summary>
    public IEnumerable<T> Deleted<T>(ObjectKind<T> kind) where T : class
    {
        var prefix = kind.Key("");
        return _deletes.Where(key => key.StartsWith(prefix, StringComparison.Ordinal))
            .Select(key => Snapshot.All(kind).GetValueOrDefault(key[prefix.Length..])).OfType<T>();
    }

    public Transaction ToTransaction() => new()
    {
        Guards = [.. _guards.Values],
        Puts = [.. _puts.Values],
        Deletes = [.. _deletes],
        Incarnation = State.Snapshot.Incarnation,
    };

    /// <summary>Once the transaction is in memory, or has failed.</summary>
    public void ReleasePending()
    {
        foreach (var (table, address) in _pending)
            table.Pending.Remove(address);
        _pending.Clear();
    }

    /// <summary>Guards a key to be as it is in memory, absent included.</summary>
    public void GuardUnchanged(string key) => _guards[key] = Store.Guard.Unchanged(key, State.Key(key).Mod);

    /// <summary>The object that this transaction is to change.</summary>
    /// <param name="reference">What the user called it.</param>
    /// <param name="asOf">The revision after which it must not have changed; null: any.</param>
    /// <exception cref="RegistryException">The object has been removed or changed.</exception>
    public T Require<T>(ObjectKind<T> kind, string id, string reference, long? asOf = null) where T : class =>
        State.Key(kind.Key(id)).Mod > asOf
            ? throw Refuse.Conflict("changed-meanwhile", kind, reference, "someone else changed the object while this command was running",
                "review the changes with --dry-run, then repeat the command")
            : CheckPrecondition(kind.Key(id), Snapshot.All(kind).GetValueOrDefault(id) ?? throw Refuse.NotFound(kind, reference));

    /// <summary>Makes the transaction depend on the request's If-Match, if it has one.</summary>
    /// <param name="key">Where the object is stored.</param>
    public T CheckPrecondition<T>(string key, T value) where T : class
    {
        if (Precondition.For<T>() is not { } precondition)
            return value;
        precondition.Check(value);
        GuardUnchanged(key);
        CheckedPrecondition = precondition;
        return value;
    }

    /// <summary>A guard on a key that is not among the objects in memory.</summary>
    public void Guard(Guard guard) => _guards[guard.Key] = guard;

    /// <summary>Guards an object not to be removed; changes of it do not matter.</summary>
    public void GuardAlive(string key) => _guards.TryAdd(key, Store.Guard.Alive(key, State.Key(key).Create));

    /// <summary>Puts a key that must not exist yet.</summary>
    public void Claim(string key, string owner)
    {
        _guards[key] = Store.Guard.Absent(key);
        Mark(key, owner);
    }

    public void Mark(string key, string value) => Write(key, Encoding.ASCII.GetBytes(value));

    public void Release(string key)
    {
        if (!_puts.ContainsKey(key))
            _deletes.Add(key);
    }

    /// <summary>Stores an object, provided that nobody else has changed or deleted it.</summary>
    public void Put<T>(T value) where T : class
    {
        var kind = Kinds.Of<T>();
        var key = kind.Key(kind.IdOf(value));
        _objects[key] = value;
        GuardUnchanged(key);
        if (State.Key(key).Mod == 0)
            GuardUnchanged(Keys.Gone(key));
        Write(key, JsonSerializer.SerializeToUtf8Bytes(value, kind.Json));
    }

    /// <summary>Deletes an object, provided that it is still as it was, and leaves word of it.</summary>
    public void Delete(string key)
    {
        GuardUnchanged(key);
        _deletes.Add(key);
        Mark(Keys.Gone(key), NowUnixMs.ToString(CultureInfo.InvariantCulture));
    }

    /// <summary>
    /// Addresses for an object, of each family the network has. Unless asked for, the IPv6 address has the same place in its
    /// prefix as the IPv4 address in its own, when that is free.
    /// </summary>
    /// <param name="reserveOf">Id of a node whose reservations of the wanted addresses are used up; null: they are in the way.</param>
    /// <exception cref="RegistryException">An address that was asked for cannot be had, or none is left.</exception>
    public (IPAddress? Address4, IPAddress? Address6) Allocate(
        Network network, string ownerKey, IPAddress? wanted4, IPAddress? wanted6, string field4, string field6, string? reserveOf = null)
    {
        if (MayLackAddresses && !IsRestoring)
            throw Recovering();
        var table = State.Addresses(network.Id);
        var (pool4, pool6) = (AddressPool.Of(table, Snapshot, network, v6: false), AddressPool.Of(table, Snapshot, network, v6: true));
        // Checked before anything is taken: a refusal must leave no trace.
        CheckWanted(table, pool4, network, wanted4, field4, network.Subnet4, reserveOf);
        CheckWanted(table, pool6, network, wanted6, field6, network.Subnet6, reserveOf);

        IPAddress? address4 = null, address6 = null;
        if (pool4 is not null)
        {
            address4 = wanted4 ?? pool4.Value.Next(table.Last4, NowUnixMs, quarantine) ?? throw Exhausted(network, network.Subnet4!.Value);
            Take(table, network, address4, ownerKey);
        }
        if (pool6 is not null)
        {
            address6 = wanted6
                ?? (address4 is null ? null : pool6.Value.Matching(pool4!.Value.OffsetOf(address4), NowUnixMs, quarantine))
                ?? pool6.Value.Next(table.Last6, NowUnixMs, quarantine)
                ?? throw Exhausted(network, network.Subnet6!.Value);
            Take(table, network, address6, ownerKey);
        }
        RememberAllocation(network, table, wanted4 is null ? address4 : null, wanted6 is null ? address6 : null);
        return (address4, address6);
    }

    /// <summary>Gives an object another address in the place of the one that it has.</summary>
    /// <param name="wanted">Null: it keeps the one it has.</param>
    /// <exception cref="RegistryException">The address cannot be had.</exception>
    public IPAddress? Move(Network network, string ownerKey, IPAddress? before, IPAddress? wanted, string field)
    {
        if (wanted is null || wanted.Equals(before))
            return before;
        if (MayLackAddresses)
            throw Recovering();
        var table = State.Addresses(network.Id);
        var isIp4 = wanted.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork;
        CheckWanted(table, AddressPool.Of(table, Snapshot, network, v6: !isIp4), network, wanted, field,
            isIp4 ? network.Subnet4 : network.Subnet6, reserveOf: null);
        Take(table, network, wanted, ownerKey);
        Free(network.Id, before);
        TouchNetwork(network);
        return wanted;
    }

    /// <summary>Gives addresses back to the owner that had them, resting ones included.</summary>
    /// <returns>Null: done; else why not.</returns>
    public string? Reclaim(Network network, string ownerKey, params ReadOnlySpan<IPAddress?> addresses)
    {
        var table = State.Addresses(network.Id);
        foreach (var address in addresses)
        {
            // A reservation in a restored registry is older than the running endpoint that has the address.
            if (address is not null && (table.Pending.Contains(address) || (table.Entries.TryGetValue(address, out var entry)
                && entry.Owner is { } owner && owner != ownerKey && ReservationOf(table, address) is null)))
                return $"address {address} is now allocated to something else";
        }
        foreach (var address in addresses)
        {
            if (address is not null)
                Take(table, network, address, ownerKey);
        }
        TouchNetwork(network);
        return null;
    }

    /// <summary>Whether this transaction gives an address to something. <see cref="Snapshot"/> does not show that yet.</summary>
    public bool Takes(Network network, IPAddress? address) => address is not null && _puts.ContainsKey(Keys.Address(network.Id, address));

    /// <summary>A node has said what it has, or is declared lost.</summary>
    public void StopWaitingFor(string nodeId)
    {
        if (!State.Recovery.Expects(nodeId))
            return;
        GuardUnchanged(Keys.Recovery);
        var rest = State.Recovery.Without(nodeId);
        if (rest is { Waiting: [], Destroyed: [] })
            Release(Keys.Recovery);
        else
            _puts[Keys.Recovery] = rest.ToPut();
    }

    /// <summary>Allocates no addresses until a node has reported its endpoints.</summary>
    /// <param name="knowsMore">No member knows the node, so its report also counts for other nodes that were lost.</param>
    public void WaitFor(string nodeId, bool knowsMore = false)
    {
        GuardUnchanged(Keys.Recovery);
        var from = State.Recovery.Base ?? (knowsMore ? Snapshot.Empty.Position : null);
        _puts[Keys.Recovery] = (State.Recovery with { Waiting = [.. State.Waiting.Union([nodeId])], Base = from }).ToPut();
    }

    /// <summary>Marks the network as used without giving an address, for the guard of its removal.</summary>
    public void TouchNetwork(Network network) => RememberAllocation(network, State.Addresses(network.Id), null, null);

    /// <summary>Frees an address into quarantine.</summary>
    public void Free(string networkId, IPAddress? address)
    {
        if (address is not null)
            Write(Keys.Address(networkId, address), AddressValue.FreedAt(NowUnixMs));
    }

    /// <summary>Reserves for a node an address that this transaction has allocated, or takes from one of the node's endpoints.</summary>
    public void Reserve(string nodeId, string networkId, IPAddress address, bool forNode)
    {
        var id = Keys.NewId();
        Put(new Reservation
        {
            Id = id,
            NodeId = nodeId,
            NetworkId = networkId,
            Address = address,
            ForNode = forNode,
            CreatedAtUnixMs = NowUnixMs,
        });
        Write(Keys.Address(networkId, address), AddressValue.Of(Kinds.Reservation.Key(id)));
    }

    /// <summary>Ends a reservation and frees its address into quarantine.</summary>
    public void Unreserve(Reservation reservation)
    {
        DeleteReservation(reservation);
        Free(reservation.NetworkId, reservation.Address);
    }

    /// <summary>Reserves the next free address of one family for a node, unless half of the pool is taken.</summary>
    /// <returns>Whether it did.</returns>
    public bool ReserveNext(string nodeId, Network network, bool v6, bool forNode)
    {
        var table = State.Addresses(network.Id);
        if (MayLackAddresses
            || AddressPool.Of(table, Snapshot, network, v6) is not { IsHalfTaken: false } pool
            || pool.Next(v6 ? table.Last6 : table.Last4, NowUnixMs, quarantine) is not { } address)
            return false;
        Take(table, network, address, ownerKey: "");
        Reserve(nodeId, network.Id, address, forNode);
        RememberAllocation(network, table, v6 ? null : address, v6 ? address : null);
        return true;
    }

    /// <summary>Forgets an address whose quarantine is over.</summary>
    public void Forget(string networkId, IPAddress address, AddressEntry entry)
    {
        var key = Keys.Address(networkId, address);
        _guards[key] = Store.Guard.Unchanged(key, entry.ModRevision);
        _deletes.Add(key);
    }

    private void Write(string key, byte[] value)
    {
        _deletes.Remove(key);
        _puts[key] = new Put(key, value);
    }

    // Needs no tombstone: a reservation's id is new with each attempt.
    private void DeleteReservation(Reservation reservation)
    {
        GuardUnchanged(Kinds.Reservation.Key(reservation.Id));
        Release(Kinds.Reservation.Key(reservation.Id));
    }

    private void Take(AddressTable table, Network network, IPAddress address, string ownerKey)
    {
        if (ReservationOf(table, address) is { } reservation)
            DeleteReservation(reservation);
        var key = Keys.Address(network.Id, address);
        _guards[key] = Store.Guard.Unchanged(key, table.Entries.GetValueOrDefault(address).ModRevision);
        Write(key, AddressValue.Of(ownerKey));
        table.Pending.Add(address);
        _pending.Add((table, address));
    }

    private void RememberAllocation(Network network, AddressTable table, IPAddress? last4, IPAddress? last6)
    {
        // Within one draft several may be allocated: the later must not pick again from before the earlier.
        table.Last4 = last4 ?? table.Last4;
        table.Last6 = last6 ?? table.Last6;
        Write(Keys.Allocation(network.Id), JsonSerializer.SerializeToUtf8Bytes(
            new AllocationRecord { Last4 = table.Last4, Last6 = table.Last6 }, RegistryJson.Default.AllocationRecord));
    }

    private void CheckWanted(
        AddressTable table, AddressPool? pool, Network network, IPAddress? wanted, string field, IPNetwork? subnet, string? reserveOf)
    {
        if (wanted is null)
            return;
        if (pool is null)
            throw Refuse.Invalid("no-such-family", field, wanted.ToString(),
                $"network '{network.Name}' has no subnet of this address family",
                "leave the address out");
        if (!pool.Value.Contains(wanted))
            throw Refuse.Invalid("address-outside-subnet", field, wanted.ToString(),
                $"the address is outside the subnet {subnet} of network '{network.Name}'",
                $"choose a free address of {subnet}, or leave it out");
        if (pool.Value.Reserved(wanted) is { } why)
            throw Refuse.Invalid("address-reserved", field, wanted.ToString(), $"{why} of network '{network.Name}'",
                "choose another address, or leave it out");
        // A node's concurrent requests may all want its reserved address. The guard lets one through, and the others plan again.
        if (reserveOf is not null && ReservationOf(table, wanted)?.NodeId == reserveOf)
            return;
        if (table.Pending.Contains(wanted))
            throw Refuse.Conflict("address-taken", field, wanted.ToString(), "the address is being allocated to another request",
                "choose another address, or leave it out");
        if (table.Entries.GetValueOrDefault(wanted).Owner is not { } owner)
            return;
        if (ReservationOf(table, wanted) is not { } reservation)
            throw Refuse.Conflict("address-taken", field, wanted.ToString(), $"the address is in use by {Describe(owner)}",
                "choose another address, or leave it out").HeldBy(owner);
        var node = NodeName(reservation);
        throw Recallable([reservation], Refuse.Conflict("address-taken", field, wanted.ToString(),
            $"node '{node}' has reserved the address for a stopped container, and has not released it",
            $"choose another address, start the daemon on that node, or remove the node if it will not return: overlaynet node rm {node}"));
    }

    private Reservation? ReservationOf(AddressTable table, IPAddress address) =>
        table.Entries.GetValueOrDefault(address).Owner?.Split('/') is [var kind, var id] && kind == Kinds.Reservation
            ? Snapshot.Reservations.GetValueOrDefault(id)
            : null;

    private string NodeName(Reservation reservation) => Snapshot.Nodes.GetValueOrDefault(reservation.NodeId)?.Name ?? reservation.NodeId;

    private static RegistryException Recallable(List<Reservation> reservations, RegistryException refusal) =>
        new(refusal.Status, refusal.Error) { ReservedBy = reservations };

    private RegistryException Recovering()
    {
        if (IsRolledBack)
            return Refuse.Outdated();
        if (!State.Diverged.IsEmpty)
            return Refuse.WhileDiverged();
        var names = State.Waiting.Select(id => Snapshot.Nodes.GetValueOrDefault(id)?.Name ?? id).Order(StringComparer.Ordinal).ToList();
        return new RegistryException(StatusCodes.Status503ServiceUnavailable, new ErrorBody
        {
            Code = "recovering",
            Message = "after a restore or recovery, no IP addresses are allocated until every node has reported its endpoints; " +
                $"waiting for {string.Join(", ", names)}",
            Field = "registry",
            Remedy = "start the daemon on those nodes, or remove the nodes that will not return: " +
                $"overlaynet node rm --force {string.Join(' ', names)}",
        });
    }

    private string Describe(string ownerKey)
    {
        var slash = ownerKey.IndexOf('/', StringComparison.Ordinal);
        var (kind, id) = (ownerKey[..slash], ownerKey[(slash + 1)..]);
        var name = kind == Kinds.Service
            ? Snapshot.Services.GetValueOrDefault(id)?.Name
            : Snapshot.Endpoints.GetValueOrDefault(id)?.Name;
        return $"{kind} '{name ?? id}'";
    }

    private RegistryException Exhausted(Network network, IPNetwork subnet)
    {
        var range = Prefixes.Bits(subnet.BaseAddress) == 32 ? network.IpRange4 ?? subnet : subnet;
        var problem = $"every address of {range} is taken";
        var remedy = "remove endpoints that are no longer needed ('overlaynet endpoint ls'), or create a network with a larger subnet";
        var reserved = Snapshot.Reservations.Values.Where(one => one.NetworkId == network.Id && range.Contains(one.Address)).ToList();
        if (reserved.Count > 0)
        {
            var nodes = Names.Some([.. reserved.Select(NodeName).Distinct().Order(StringComparer.Ordinal)]);
            problem += $"; {reserved.Count} are reserved for stopped containers on {nodes}";
            remedy = $"start the daemon on those nodes or remove them ('overlaynet node rm'), {remedy}";
        }
        return Recallable(reserved, Refuse.Conflict(SubnetFull, "network", network.Name, problem, remedy));
    }
}
