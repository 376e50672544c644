using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Nft;

/// <summary>One service in one family, ready to be written: pure function of the desired state.</summary>
internal sealed class CompiledService
{
    private CompiledService(VipService source, IPAddress vip, ServiceClass serviceClass, Server[] buckets, Server[] servers)
    {
        Source = source;
        Vip = vip;
        Class = serviceClass;
        BucketServers = buckets;
        All = servers;
        Servers = [.. servers.Select(server => server.Address).Distinct()];
        Elements = [.. MakeElements()];
    }

    /// <param name="Port">Its own, whatever port of the VIP is asked; 0: that port's target.</param>
    internal readonly record struct Server(IPAddress Address, ushort Port);

    internal VipService Source { get; }

    internal IPAddress Vip { get; }

    internal ServiceClass Class { get; }

    /// <summary>For each bucket its server.</summary>
    internal Server[] BucketServers { get; }

    private Server[] All { get; }

    /// <summary>A server has a port of its own.</summary>
    internal bool HasOwnPorts => All.Any(server => server.Port != 0);

    /// <summary>Addresses of those that get new connections.</summary>
    internal IPAddress[] Servers { get; }

    /// <returns>Null when the service has no address of that family.</returns>
    internal static CompiledService? Compile(VipService service, NfFamily family)
    {
        var wanted = family == NfFamily.IPv4 ? AddressFamily.InterNetwork : AddressFamily.InterNetworkV6;
        var vip = service.Addresses.FirstOrDefault(address => address.AddressFamily == wanted);
        if (vip is null)
            return null;
        var servers = new List<(Server Server, int Weight, ulong Key)>(service.RealServers.Count);
        foreach (var server in service.RealServers)
        {
            if (server.AddressIn(wanted) is { } address && server.WeightIn(wanted) > 0)
                servers.Add((new Server(address, server.Port), service.Scheduler == "rr" ? 1 : server.Weight, KeyOf(server.EndpointId)));
        }
        Span<int> weights = [.. servers.Select(server => server.Weight)];
        var buckets = service.Scheduler == "mh"
            ? Buckets.FillConsistently(weights, [.. servers.Select(server => server.Key)])
            : Buckets.Fill(weights);
        var serviceClass = buckets.Length == 0 ? ServiceClass.Refuse
            : new ServiceClass(buckets.Length, service.BalancedPorts.Count > 0, service.Scheduler is "sh" or "mh", service.AffinitySeconds,
                service.OwnTurns);
        return new CompiledService(service, vip, serviceClass,
            [.. buckets.Select(bucket => servers[bucket].Server)], [.. servers.Select(server => server.Server)]);
    }

    /// <summary>What the service needs in the maps. Kept, since each new container is given all of them.</summary>
    internal KeyValuePair<NftKey, NftData>[] Elements { get; }

    private IEnumerable<KeyValuePair<NftKey, NftData>> MakeElements()
    {
        yield return new(NftKey.Address(NftMap.Services, Vip), NftData.Number(Class.Id));
        foreach (var port in Source.BalancedPorts)
        {
            for (var offset = 0; offset < port.Count; offset++)
                yield return new(NftKey.Port(Vip, port.Protocol, (ushort)(port.Port + offset)),
                    NftData.Port((ushort)(port.Target + offset)));
        }
        for (var bucket = 0; bucket < BucketServers.Length; bucket++)
        {
            foreach (var element in At((uint)bucket, BucketServers[bucket]))
                yield return element;
        }
        if (Class.AffinitySeconds == 0)
            yield break;
        for (var bucket = 0; bucket < BucketServers.Length; bucket++)
            yield return new(NftKey.Bucket(NftMap.Slots, Vip, (uint)bucket), NftData.Number(SlotOf(BucketServers[bucket])));
        foreach (var server in All)
        {
            foreach (var element in At(SlotOf(server), server))
                yield return element;
        }
    }

    private IEnumerable<KeyValuePair<NftKey, NftData>> At(uint place, Server server)
    {
        yield return new(NftKey.Bucket(NftMap.Servers, Vip, place), NftData.Address(server.Address));
        if (server.Port != 0)
            yield return new(NftKey.Bucket(NftMap.OwnPorts, Vip, place), NftData.Port(server.Port));
    }

    /// <summary>A number that only depends on the server, above all buckets. Two servers of one service sharing it (one in 2^31) would
    /// share their bound clients.</summary>
    private static uint SlotOf(Server server)
    {
        ulong hash = server.Port;
        foreach (var octet in server.Address.GetAddressBytes())
            hash = Buckets.Mix(hash ^ octet);
        return (uint)hash | 0x80000000;
    }

    /// <summary>Whether two desired states of a service are the same to this writer.</summary>
    internal static bool Same(VipService a, VipService b) => ReferenceEquals(a, b)
        || a.Id == b.Id && a.Name == b.Name && a.Scheduler == b.Scheduler
            && a.AffinitySeconds == b.AffinitySeconds && a.DrainSeconds == b.DrainSeconds
        && Equal(a.Addresses, b.Addresses) && Equal(a.BalancedPorts, b.BalancedPorts) && Equal(a.RealServers, b.RealServers);

    private static bool Equal<T>(IReadOnlyList<T> a, IReadOnlyList<T> b) => ReferenceEquals(a, b) || a.SequenceEqual(b);

    private static ulong KeyOf(string endpointId)
    {
        ulong key = 0;
        foreach (var letter in endpointId)
            key = Buckets.Mix(key ^ letter);
        return key;
    }
}
