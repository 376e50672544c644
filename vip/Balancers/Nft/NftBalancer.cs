using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Nft;

/// <summary>
/// Balances by translating the destination where a connection begins: in the client's own namespace, and in the network's for what the
/// node itself originates or lets in, for a container whose own table is not there yet, and for what eBPF cannot see. Nothing is
/// needed at the servers' side.
/// Design and figures: docs/develop/internals/vip.md.
/// </summary>
public sealed class NftBalancer : IBalancer
{
    private readonly Dictionary<(string Network, NfFamily Family, bool IsSubset), NftImage> _images = [];
    private readonly Dictionary<string, NftNamespace> _namespaces = [];
    private readonly BackgroundCloser _closer = new();
    private readonly FullTableContainers _fullTables = new();
    private readonly string _prefix;
    private bool _disposed;
    private BalancerAvailability? _availability;

    public NftBalancer()
        : this(BalancerNames.Nft, NftSchema.Prefix)
    {
    }

    /// <param name="prefix">Tables whose names begin so are this writer's.</param>
    internal NftBalancer(string name, string prefix) => (Name, _prefix) = (name, prefix);

    public string Name { get; }

    public BalancerAvailability Availability => _availability ??= Probe();

    public string? Refuses(VipService service) =>
        PathSelection.CountsConnections(service.Scheduler)
            ? $"scheduler {service.Scheduler} needs per-backend connection counts, which only the ipvs balancer has"
            : null;

    public BalancerReport Apply(VipConfig config) => Run(config, observe: false);

    public BalancerReport Observe(VipConfig config)
    {
        // A writer of its own, so that looking leaves this one's idea of the kernel as it is.
        using var observer = new NftBalancer(Name, _prefix);
        foreach (var path in _namespaces.Values)
            observer._namespaces[path.Path] = new NftNamespace(path.Path, path.IsNetwork, observer._closer, _prefix);
        return observer.Run(config, observe: true);
    }

    public IReadOnlyList<RealServerStatistics> ReadStatistics(VipConfig config) => Count(config);

    /// <summary>Whether a container may have had a table of this balancer since the daemon started.</summary>
    public bool MayHaveHadTable(string netnsPath) => _namespaces.GetValueOrDefault(netnsPath)?.HasHadTable != false;

    public void Dispose()
    {
        if (_disposed)
            return;
        _disposed = true;
        _closer.Dispose();
    }

    private List<RealServerStatistics> Count(VipConfig config)
    {
        var statistics = new List<RealServerStatistics>();
        foreach (var network in config.Networks)
        {
            var live = new Dictionary<(IPAddress Vip, IPAddress Server), long>();
            foreach (var (path, isNetwork) in PathsOf(network))
                CountFlows(new NftNamespace(path, isNetwork, _closer), network, live);
            foreach (var service in network.Services)
            {
                foreach (var server in service.RealServers)
                {
                    var count = service.Addresses.Sum(vip =>
                        server.AddressIn(vip.AddressFamily) is { } address ? live.GetValueOrDefault((vip, address)) : 0);
                    statistics.Add(new RealServerStatistics(Name, network.Id, service.Id, server.EndpointId, count));
                }
            }
        }
        return statistics;
    }

    private static IEnumerable<(string Path, bool IsNetwork)> PathsOf(VipNetwork network) =>
        (network.Entrance is null ? network.Tasks : []).Select(task => (task.NetnsPath, false)).Append((network.Netns, true))
            .Distinct();

    private BalancerReport Run(VipConfig config, bool observe)
    {
        var changes = new List<VipChange>();
        var errors = new List<VipError>();
        var said = UpdateImages(config);
        var wanted = new Dictionary<string, List<NftImage>>();
        var (unsettled, compared) = (new HashSet<string>(), new HashSet<string>());
        var aliases = MergeAliases(config);
        var beyondEbpf = _fullTables.Find(config, aliases);
        foreach (var network in config.Networks)
        {
            foreach (var (given, isNetwork) in PathsOf(network))
            {
                var path = aliases.GetValueOrDefault(given, given);
                if (config.Compares(network))
                    compared.Add(path);
                if (isNetwork && !config.Settled.Contains(network.Vni))
                    unsettled.Add(path);
                if (!_namespaces.ContainsKey(path))
                    _namespaces[path] = new NftNamespace(path, isNetwork, _closer, _prefix);
                if (!wanted.TryGetValue(path, out var list))
                    wanted[path] = list = [];
                var isSubset = !isNetwork && network.ContainerServices is not null && !beyondEbpf.Contains(path);
                list.AddRange(Families.Select(family => _images[(network.Id, family, isSubset)])
                    .Where(image => !image.IsEmpty || isSubset || IsHandedOver(network)));
            }
        }
        var endpoints = config.Networks.SelectMany(network => network.Tasks)
            .ToLookup(task => aliases.GetValueOrDefault(task.NetnsPath, task.NetnsPath), task => task.EndpointId);
        var updated = new Dictionary<NftImage, int>();
        foreach (var (path, netns) in _namespaces.ToList())
        {
            var isWanted = wanted.TryGetValue(path, out var list);
            var isResync = compared.Contains(path) || !netns.EndpointIds.SequenceEqual(endpoints[path]);
            if (isWanted && !isResync && !unsettled.Contains(path) && netns.Holds(list!))
                continue;
            try
            {
                var result = netns.Sync(list ?? [], observe, isResync);
                foreach (var image in result.Updated)
                    updated[image] = updated.GetValueOrDefault(image) + 1;
                changes.AddRange(result.Changes.Select(change =>
                    new VipChange(Name, NameOf(change.Image), path, change.What, change.Repaired)));
                if (!observe)
                    netns.PrepareTracking((container, added) => TrackOlderConnections(config, container, added, aliases));
                netns.EndpointIds = [.. endpoints[path]];
            }
            catch (KernelException e)
            {
                var gone = VipError.IsGone(e);
                if (isWanted)
                    errors.Add(new VipError(Name, NameOf(list!.FirstOrDefault()), null, path, e.Message, gone));
                if (gone)
                    _namespaces.Remove(path);
            }
            if (!isWanted && !observe)
                _namespaces.Remove(path);
        }
        // Namespaces that were loaded or compared as a whole have said so themselves.
        foreach (var (image, text) in said.Where(entry => updated.ContainsKey(entry.Image)))
            changes.Add(new VipChange(Name, NameOf(image), $"{updated[image]} namespaces", text));
        if (!observe)
        {
            var networks = config.Networks.Select(network => network.Id).ToHashSet();
            foreach (var key in _images.Keys.Where(key => !networks.Contains(key.Network)).ToList())
                _images.Remove(key);
        }
        return new BalancerReport { Changes = changes, Errors = errors };

        string NameOf(NftImage? image) => _images.FirstOrDefault(entry => entry.Value == image).Key.Network is { } id
            ? config.Networks.FirstOrDefault(network => network.Id == id)?.Name ?? id
            : "removed";
    }

    private static void TrackOlderConnections(VipConfig config, NetworkNamespace container, List<NftImage> added,
        Dictionary<string, string> aliases)
    {
        foreach (var images in added.GroupBy(image => image.Vni))
        {
            var network = config.Networks.First(network => network.Vni == images.Key);
            UntrackedConnections.Track(container, network,
            [
                .. from task in network.Tasks
                   where aliases.GetValueOrDefault(task.NetnsPath, task.NetnsPath) == container.Path
                   from image in images
                   select image.Schema.Table.Family == NfFamily.IPv4 ? task.Address4 : task.Address6,
            ]);
        }
    }

    /// <summary>
    /// A container may be attached by several paths, such as Docker's and /proc/PID/ns/net. A writer removes the tables that it does not
    /// want, so only one path may have a writer.
    /// </summary>
    /// <returns>For each other path, the one that stands for its namespace.</returns>
    private Dictionary<string, string> MergeAliases(VipConfig config)
    {
        var wanted = config.Networks.SelectMany(PathsOf).Where(one => !one.IsNetwork).Select(one => one.Path).ToHashSet();
        var known = _namespaces.Values.Where(netns => !netns.IsNetwork).Select(netns => netns.Path).ToList();
        if (config.Networks.Count(network => network.Tasks.Count > 0) < 2 && known.TrueForAll(wanted.Contains))
            return [];
        var aliases = (from path in wanted.Union(known)
                       orderby wanted.Contains(path) descending, _namespaces.ContainsKey(path) descending
                       group path by NamespaceKey.Of(path) into paths
                       from alias in paths.Skip(1)
                       select (alias, paths.First())).ToDictionary();
        foreach (var alias in aliases.Keys)
            _namespaces.Remove(alias);
        return aliases;
    }

    /// <summary>Services may have moved to another balancer and left connections here.</summary>
    private static bool IsHandedOver(VipNetwork network) => network is { Entrance: null, IngressOnly: false, OtherServices.Count: > 0 };

    private static readonly NfFamily[] Families = [NfFamily.IPv4, NfFamily.IPv6];

    private List<(NftImage Image, string What)> UpdateImages(VipConfig config)
    {
        var said = new List<(NftImage, string)>();
        foreach (var network in config.Networks)
        {
            foreach (var family in Families)
            {
                Update(network, family, isSubset: false);
                if (network.ContainerServices is { } subset)
                    Update(network with { Services = subset, Tasks = [] }, family, isSubset: true);
                else
                    _images.Remove((network.Id, family, true));
            }
        }
        return said;

        void Update(VipNetwork network, NfFamily family, bool isSubset)
        {
            if (!_images.TryGetValue((network.Id, family, isSubset), out var image) || image.Vni != network.Vni)
                _images[(network.Id, family, isSubset)] = image = new NftImage(family, network.Vni, network.Entrance);
            else if (config.Settled.Contains(network.Vni))
                return;
            said.AddRange(image.Update(network).Select(what => (image, what)));
        }
    }

    private static void CountFlows(NftNamespace netns, VipNetwork network,
        Dictionary<(IPAddress Vip, IPAddress Server), long> live)
    {
        try
        {
            using var open = netns.Open();
            using var conntrack = Conntrack.Open(open);
            foreach (var flow in conntrack.List().Where(flow => flow.HasDestinationNat && flow.IsLive))
            {
                if (Entrance.VipOf(flow.Original, network) is { } vip)
                    live[(vip, flow.Reply.Source)] = live.GetValueOrDefault((vip, flow.Reply.Source)) + 1;
            }
        }
        catch (KernelException e) when (VipError.IsGone(e))
        {
            // The container has ended, and its flows with it.
        }
    }

    /// <summary>Writes everything this writer uses into the current namespace and takes it back, in one transaction that leaves
    /// nothing.</summary>
    private static BalancerAvailability Probe()
    {
        try
        {
            using var nft = NfTables.Open();
            foreach (var family in Families)
            {
                var schema = new NftSchema(family, 0);
                var batch = new NfTablesBatch();
                batch.AddTable(schema.Table);
                foreach (var set in schema.Sets(networkNamespace: false))
                    batch.AddSet(schema.Table, set);
                foreach (var chain in schema.BaseChains(null, null)
                    .Prepend(schema.ClassChain(new ServiceClass(2, true, true, 1)))
                    .Prepend(schema.ClassChain(new ServiceClass(2, true, false, 1)))
                    .Prepend(schema.TurnChain(2)))
                {
                    batch.AddChain(schema.Table, chain.Chain);
                    foreach (var rule in chain.Rules)
                        batch.AddRule(schema.Table, chain.Chain.Name, rule.Expressions);
                }
                batch.DeleteTable(schema.Table);
                try
                {
                    nft.Commit(ref batch);
                }
                finally
                {
                    batch.Dispose();
                }
            }
            return BalancerAvailability.Yes;
        }
        catch (KernelException e)
        {
            return BalancerAvailability.No(
                $"this kernel lacks a required nftables feature (needs nf_tables with nat, reject, numgen, hash and " +
                $"ct, and CAP_NET_ADMIN): {e.Message}");
        }
    }
}
