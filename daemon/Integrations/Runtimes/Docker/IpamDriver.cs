using System.Collections.Concurrent;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Docker's IPAM driver: pools are the subnets of the cluster's networks, addresses are endpoints in the registry, so that no
/// two nodes give out the same.
/// </summary>
internal sealed class IpamDriver(Attachments attachments, DockerEndpoints endpoints, TimeProvider time)
{
    public const string AddressSpace = "overlaynet";

    /// <summary>Option that names a network of the cluster, of both drivers (<c>--ipam-opt</c>, <c>-o</c>).</summary>
    public const string NetworkOption = "overlaynet.network";

    private const string AddressTypeOption = "RequestAddressType", GatewayType = "com.docker.network.gateway";
    private const string OfNetwork = "network/", OfSubnet = "subnet/";
    private static readonly Dictionary<string, string> NoData = [];

    /// <summary>How long an IPv4 address, once answered, waits for the request of its IPv6 counterpart, which Docker sends next.</summary>
    private static readonly TimeSpan PairTimeout = TimeSpan.FromSeconds(5), PairPoll = TimeSpan.FromMilliseconds(50);

    // Subnets handed to Docker for networks that it has not created yet, and the part to give addresses from.
    private readonly ConcurrentDictionary<IPNetwork, string> _offered = new();

    /// <summary>Docker releases an endpoint's addresses at once after the endpoint; if it ended in between, it never does.</summary>
    private static readonly TimeSpan ReleaseTimeout = TimeSpan.FromSeconds(30);

    // Addresses whose endpoint is removed, before Docker has released them: they are in nobody's lease.
    private readonly ConcurrentDictionary<(string NetworkId, IPAddress Address), long> _withdrawn = new();
    private readonly ConcurrentDictionary<string, PairGate> _pairs = new();

    public RequestPoolResponse RequestPool(RequestPoolRequest request)
    {
        var snapshot = endpoints.Snapshot;
        if (request.Options?.Keys.FirstOrDefault(key => key != NetworkOption && !key.StartsWith("com.docker.", StringComparison.Ordinal))
            is { } unknown)
            throw Refuse.Invalid("unknown-option", "ipam-opt", unknown, "the option is unknown", $"the only option is {NetworkOption}");
        if (request is { V6: true, SubPool.Length: > 0 })
            throw Refuse.Invalid("invalid-ip-range", "ip-range", request.SubPool, "only IPv4 addresses can be limited to a range",
                "omit the IPv6 --ip-range");
        if (request.Options?.GetValueOrDefault(NetworkOption) is { Length: > 0 } name)
        {
            var network = attachments.RequireNetwork(request.V6
                ? new() { Name = name, Subnet6 = request.Pool }
                : new() { Name = name, Subnet = request.Pool, IpRange = request.SubPool });
            var subnet = (request.V6 ? network.Subnet6 : network.Subnet4)
                ?? throw Refuse.Invalid("no-such-family", "network", network.Name, "the network has no IPv4 subnet",
                    "Docker needs IPv4: create the network with --subnet too");
            return new RequestPoolResponse($"{OfNetwork}{network.Id}/{(request.V6 ? 6 : 4)}", subnet.ToString(), NoData);
        }
        if (request.Pool.Length == 0 && request.V6)
            throw Refuse.Invalid("subnet-missing", "subnet", null, "IPv6 subnets are not assigned automatically",
                "give an IPv6 subnet with --subnet, such as fd00:1::/64");
        var wanted = request.Pool.Length > 0 ? Subnet(request.Pool) : NextFree(snapshot);
        // A subnet of a network that is there: whether that one is meant is told by CreateNetwork's options.
        if (!snapshot.Networks.Values.Any(network => network.Subnet4 == wanted || network.Subnet6 == wanted))
            SubnetAllocation.CheckOverlap(snapshot, wanted, allowOverlap: false);
        _offered[wanted] = request.SubPool;
        return new RequestPoolResponse($"{OfSubnet}{wanted}", wanted.ToString(), NoData);
    }

    /// <summary>The part of an offered subnet to give addresses from (<c>--ip-range</c>); null: all of it.</summary>
    public string? TakeOffer(IPNetwork subnet) => _offered.TryRemove(subnet, out var range) && range.Length > 0 ? range : null;

    public async Task<RequestAddressResponse> RequestAddressAsync(RequestAddressRequest request)
    {
        var (network, subnet) = Pool(request.PoolID);
        var wanted = request.Address.Length > 0 ? Names.Address("ip", request.Address, Prefixes.Bits(subnet.BaseAddress)) : null;
        if (request.Options?.GetValueOrDefault(AddressTypeOption) == GatewayType)
        {
            // CreateNetwork checks a gateway that the user chose.
            var gateway = Prefixes.Bits(subnet.BaseAddress) == 128 ? network?.Gateway6 : network?.Gateway4;
            return Answer(wanted ?? gateway ?? Prefixes.At(subnet, 1), subnet);
        }
        if (network is null)
            throw Refuse.Invalid("aux-address", "aux-address", request.Address, "reserving addresses with --aux-address is not supported",
                "use --ip-range to keep the addresses out of the pool");
        if (wanted is not null && IsWithdrawn(network, wanted))
            throw Refuse.Conflict("address-taken", "ip", request.Address, "the address is still being released",
                "wait a few seconds, then start the container again");
        var v6 = Prefixes.Bits(subnet.BaseAddress) == 128;
        if (network is not { Subnet4: not null, Subnet6: not null })
        {
            var lease = await endpoints.ReserveAsync(network, v6 ? null : wanted, v6 ? wanted : null);
            return Answer((v6 ? lease.Address6 : lease.Address4)!, subnet);
        }
        // One lease has both addresses. Docker asks for IPv4 first and for IPv6 right after; other containers wait between.
        var pair = _pairs.GetOrAdd(network.Id, _ => new PairGate());
        return Answer(v6 ? await CompletePairAsync(pair, network, wanted) : await BeginPairAsync(pair, network, wanted), subnet);
    }

    private async Task<IPAddress> BeginPairAsync(PairGate pair, Network network, IPAddress? wanted)
    {
        await pair.Gate.WaitAsync();
        try
        {
            var half = pair.Lease = await endpoints.ReserveAsync(network, wanted, null);
            Supervisor.Begin("docker", half.Id, () => OpenWhenAbandonedAsync(pair, network, half));
            return half.Address4!;
        }
        catch
        {
            pair.Gate.Release();
            throw;
        }
    }

    private async Task<IPAddress> CompletePairAsync(PairGate pair, Network network, IPAddress? wanted)
    {
        var lease = Interlocked.Exchange(ref pair.Lease, null)
            ?? throw Refuse.Conflict("address-pair", "ip6", wanted?.ToString(),
                "Docker requested an IPv6 address without first requesting an IPv4 address", "start the container again");
        try
        {
            if (wanted is not null && !wanted.Equals(lease.Address6))
            {
                await endpoints.RemoveAsync(lease);
                lease = await endpoints.ReserveAsync(network, lease.Address4, wanted);
            }
            return lease.Address6!;
        }
        finally
        {
            pair.Gate.Release();
        }
    }

    /// <summary>Lets the next container in if Docker uses or releases the lease without asking for IPv6, or never comes back.</summary>
    private async Task OpenWhenAbandonedAsync(PairGate pair, Network network, Endpoint half)
    {
        var answered = time.GetTimestamp();
        while (ReferenceEquals(pair.Lease, half) && time.GetElapsedTime(answered) < PairTimeout
            && endpoints.At(network, half.Address4!) is { } lease && DockerEndpoints.IsLease(lease))
            await Task.Delay(PairPoll, time);
        if (ReferenceEquals(Interlocked.CompareExchange(ref pair.Lease, null, half), half))
            pair.Gate.Release();
    }

    public async Task ReleaseAddressAsync(ReleaseAddressRequest request)
    {
        if (request.PoolID.StartsWith(OfNetwork, StringComparison.Ordinal)
            && !endpoints.Snapshot.Networks.ContainsKey(request.PoolID.Split('/')[1]))
            return;
        var (network, subnet) = Pool(request.PoolID);
        var address = Names.Address("ip", request.Address, Prefixes.Bits(subnet.BaseAddress));
        if (network is null || IsWithdrawn(network, address))
        {
            if (network is not null)
                _withdrawn.TryRemove((network.Id, address), out _);
            return;
        }
        if (endpoints.At(network, address) is { } endpoint && DockerEndpoints.IsLease(endpoint))
            await endpoints.RemoveAsync(endpoint);
    }

    /// <summary>An endpoint was removed, and Docker is going to release its addresses.</summary>
    public void Withdrawn(Endpoint endpoint)
    {
        foreach (var address in new[] { endpoint.Address4, endpoint.Address6 }.OfType<IPAddress>())
            _withdrawn[(endpoint.NetworkId, address)] = time.GetTimestamp();
    }

    private bool IsWithdrawn(Network network, IPAddress address) =>
        _withdrawn.TryGetValue((network.Id, address), out var at) && time.GetElapsedTime(at) < ReleaseTimeout;

    private (Network? Network, IPNetwork Subnet) Pool(string id)
    {
        var snapshot = endpoints.Snapshot;
        if (id.StartsWith(OfSubnet, StringComparison.Ordinal))
        {
            var subnet = Subnet(id[OfSubnet.Length..]);
            return (snapshot.Networks.Values.FirstOrDefault(network => network.Subnet4 == subnet || network.Subnet6 == subnet), subnet);
        }
        var parts = id.Split('/');
        if (parts is ["network", var networkId, "4" or "6"] && snapshot.Networks.TryGetValue(networkId, out var known)
            && (parts[2] == "6" ? known.Subnet6 : known.Subnet4) is { } pool)
            return (known, pool);
        throw Refuse.NotFound(Kinds.Network, id, "the network of this address pool no longer exists in the cluster",
            "remove the Docker network with 'docker network rm' and create it again");
    }

    private IPNetwork NextFree(Snapshot snapshot)
    {
        foreach (var subnet in SubnetAllocation.FreeSubnets(snapshot))
        {
            if (!_offered.ContainsKey(subnet))
                return subnet;
        }
        throw Refuse.Conflict("subnet-exhausted", "subnet", null, $"every /24 subnet of {NetworkSettings.AutomaticRange} is in use",
            "choose a subnet with --subnet");
    }

    private static IPNetwork Subnet(string text) => Prefixes.Parse(text) is var (address, length) && !Prefixes.HasHostBits(address, length)
        ? Prefixes.Of(address, length)
        : throw Refuse.Invalid("invalid-subnet", "subnet", text, "the subnet is not in CIDR notation", "write it as 10.1.0.0/24");

    private static RequestAddressResponse Answer(IPAddress address, IPNetwork subnet) => new($"{address}/{subnet.PrefixLength}", NoData);

    private sealed class PairGate
    {
        public readonly SemaphoreSlim Gate = new(1, 1);

        /// <summary>Whoever takes it opens the gate.</summary>
        public Endpoint? Lease;
    }
}
