using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Agent;

/// <summary>What a node may use, should release and should ask for in one network. Pure.</summary>
internal sealed class ReservePlan
{
    private readonly Network _network;
    private readonly List<Reservation> _reservations;
    private readonly List<RestartClaim> _claims;
    private readonly List<Endpoint> _running, _committed;
    private readonly HashSet<IPAddress> _inUse, _claimed;
    private readonly bool _isEnabled, _hasNodeEndpoint, _hasNodeAddresses;

    // The node's addresses that no container uses: reservations, oldest first, and then those of endpoints that have ended here.
    private readonly List<IPAddress> _free;

    public ReservePlan(ReserveInputs inputs, Network network)
    {
        var (committed, node) = (inputs.Registry, inputs.Node);
        _network = network;
        var released = inputs.Released[network.Id].ToHashSet();
        _isEnabled = inputs.IsEnabled;
        _reservations = [.. inputs.Reservations[network.Id].Where(one => !released.Contains(one.Address))];
        _claims = [.. inputs.Claims[network.Id]];
        (_running, _committed) = ([.. inputs.RunningContainers[network.Id]], [.. inputs.CommittedContainers[network.Id]]);
        _inUse = [.. _running.SelectMany(Reserves.AddressesOf)];
        _claimed = [.. _claims.SelectMany(claim => new[] { claim.Address4, claim.Address6 }).OfType<IPAddress>()];
        _free =
        [
            .. _reservations.Where(one => !one.ForNode).Select(one => one.Address)
                .Concat(_committed.Where(Reserves.IsRestartable).SelectMany(Reserves.AddressesOf))
                .Where(address => !_inUse.Contains(address) && !released.Contains(address)),
        ];
        _hasNodeEndpoint = committed.NodeEndpoint(node.Id, network.Id) is not null;
        _hasNodeAddresses = Reserves.NodeEndpoint(committed, node, network) is { } own && !Reserves.AddressesOf(own).Any(released.Contains);
    }

    private IEnumerable<int> Families => _network.Subnets().Select(one => Prefixes.Bits(one.BaseAddress));

    /// <summary>Addresses for a container that starts again.</summary>
    /// <param name="claim">Null for Docker, whose request does not identify the container.</param>
    /// <returns>Null: the reserve does not have them.</returns>
    public (IPAddress? Address4, IPAddress? Address6)? Choose(RestartClaim? claim, IPAddress? wanted4, IPAddress? wanted6)
    {
        claim ??= _claims.Find(other => other.IsDocker && wanted4 is not null && wanted4.Equals(other.Address4));
        var (address4, address6) = (Choose(32, wanted4, claim), Choose(128, wanted6, claim));
        // Other nodes still send both addresses of an endpoint to one MAC address, which follows from the IPv4 address.
        if (wanted6 is null && claim?.Address6 is null && address4 is not null
            && _committed.Find(old => address4.Equals(old.Address4))?.Address6 is { } paired && IsFree(paired) && IsUnclaimed(paired, 128))
            address6 = paired;
        // Docker asks for the IPv4 address first, and replaces the IPv6 address that comes with it if the container has only --ip6.
        if (claim is null && wanted6 is null)
            address6 ??= _claims.Find(other => other is { IsDocker: true, Address4: null } && IsFree(other.Address6))?.Address6;
        var isComplete = (address4 is not null || (_network.Subnet4 is null && wanted4 is null))
            && (address6 is not null || (_network.Subnet6 is null && wanted6 is null));
        return _isEnabled && _hasNodeAddresses && isComplete ? (address4, address6) : null;
    }

    /// <summary>Reservations that a manager has recalled and that the node can do without.</summary>
    public IEnumerable<Reservation> Recalled => _reservations.Where(one => one.Recalled && !IsInUse(one));

    /// <summary>Reservations that no container needs.</summary>
    public IEnumerable<Reservation> Excess
    {
        get
        {
            if (_reservations.Count == 0)
                return [];
            var kept = Families.SelectMany(bits => _free.Where(address => IsUnclaimed(address, bits)).TakeLast(Needed(bits, withNew: true)))
                .Concat(_claimed).ToHashSet();
            return _reservations.Where(one => !IsInUse(one)
                && (!_isEnabled || (one.ForNode ? _hasNodeEndpoint || _claims.Count == 0 : !kept.Contains(one.Address))));
        }
    }

    /// <summary>The size to ask for; null: nothing is missing.</summary>
    public ReserveSize? Shortage
    {
        get
        {
            int Missing(int bits) =>
                Families.Contains(bits) ? Math.Max(0, Needed(bits, withNew: false) - _free.Count(one => IsUnclaimed(one, bits))) : 0;
            int Size(int bits) => Missing(bits) + _reservations.Count(one => !one.ForNode && Prefixes.Bits(one.Address) == bits);
            return _isEnabled && (Missing(32) + Missing(128) > 0 || (!_hasNodeAddresses && _claims.Exists(claim => !claim.IsNew)))
                ? new ReserveSize(_network.Id, Size(32), Size(128))
                : null;
        }
    }

    public bool HasDockerContainers => _claims.Exists(claim => claim.IsDocker);

    private IPAddress? Choose(int bits, IPAddress? wanted, RestartClaim? claim) =>
        wanted is not null ? IsFree(wanted) ? wanted : null
        : IsFree(claim?.Address(bits)) ? claim!.Address(bits)
        // The claim of a running container entitles no other to an address.
        : claim is { IsDocker: false, StoppedAtUnixMs: null } ? null
        : _free.Find(address => IsUnclaimed(address, bits));

    /// <summary>How many stopped containers take any address of a family.</summary>
    private int Needed(int bits, bool withNew)
    {
        var docker = _claims.Count(claim => claim.IsDocker && claim.Address(bits) is null && (withNew || !claim.IsNew))
            - _running.Where(RuntimeLabels.IsConfiguredByRuntime).SelectMany(Reserves.AddressesOf)
                .Count(address => IsUnclaimed(address, bits));
        return Math.Max(0, docker) + _claims.Count(claim => claim.StoppedAtUnixMs is not null && !IsFree(claim.Address(bits)));
    }

    private bool IsFree(IPAddress? address) => address is not null && _free.Contains(address);

    private bool IsUnclaimed(IPAddress address, int bits) => Prefixes.Bits(address) == bits && !_claimed.Contains(address);

    /// <summary>By an endpoint that is not committed yet.</summary>
    private bool IsInUse(Reservation reservation) =>
        reservation.ForNode ? !_hasNodeEndpoint && _running.Count > 0 : _inUse.Contains(reservation.Address);
}
