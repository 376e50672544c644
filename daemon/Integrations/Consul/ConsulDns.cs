using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using AddressRecord = OverlayNet.Dns.AddressRecord;
using SrvRecord = OverlayNet.Dns.SrvRecord;

namespace OverlayNet.Daemon.Consul;

/// <summary>Answers the names below <c>consul</c> from one snapshot's catalog. Thread-safe.</summary>
internal sealed class ConsulDns(Snapshot snapshot, IPeerRoutes? routes = null, ReachabilityTable? reachability = null, string nodeId = "")
{
    public const string Domain = "consul";
    private const int MaxFollowed = 32;
    private static readonly ZoneAnswer NoName = new(Rcode.NxDomain, []), NoData = new(Rcode.NoError, []);

    // Only names that have instances, so that clients cannot fill it.
    private readonly ConcurrentDictionary<(string? Dc, string Name, string? Networks, bool IsInternal), List<ConsulEntry>> _instances = [];

    public bool IsFor(Snapshot other, IPeerRoutes? otherRoutes, ReachabilityTable table) =>
        other == snapshot && ReferenceEquals(otherRoutes, routes) && ReferenceEquals(table, reachability);

    /// <returns>The labels of a host name below <c>consul</c>; null: it is in another domain.</returns>
    public static string[]? LabelsOf(string name) =>
        name.ToLowerInvariant().TrimEnd('.').Split('.') is [_, .., Domain] labels ? labels[..^1] : null;

    public ZoneAnswer Answer(ZoneQuery query) => Answer(query, []);

    /// <param name="followed">The instance addresses below <c>consul</c> that this query has resolved, or is resolving.</param>
    private ZoneAnswer Answer(ZoneQuery query, Dictionary<string, IPAddress[]> followed)
    {
        var labels = query.Labels;
        var at = Array.FindLastIndex(labels, label => label is "service" or "node" or "addr");
        // The label 'service' is optional in the form of RFC 2782.
        var (name, kind, rest) = at >= 0 ? (labels[..at], labels[at], labels[(at + 1)..])
            : labels is [['_', ..], ['_', ..], ..] ? (labels[..2], "service", labels[2..])
            : ([], "", labels);
        var dc = rest.FirstOrDefault();
        if (rest is not ([] or [_] or [_, "dc"]))
            return NoName;
        if (dc is not null && !ConsulCatalog.HasDatacenter(snapshot, dc))
            return name.Length == 0 ? NoName : new(Rcode.ServFail, []);
        return (kind, name) switch
        {
            // A resolver that minimises its queries takes NXDOMAIN to mean that nothing exists below (RFC 8020).
            (_, []) or ("service", [['_', ..]]) => NoData,
            ("service", [['_', .. var service], ['_', .. var tag]]) =>
                Service(query, dc, service, tag is "tcp" or "udp" ? "" : tag, followed),
            ("service", [.. var tag, var service]) => Service(query, dc, service, string.Join('.', tag), followed),
            ("node", _) when new ConsulCatalog(snapshot, dc, null, routes).Find(string.Join('.', name)) is { } node =>
                Addresses(query, [node.Address]),
            ("addr", [{ Length: 8 or 32 } hex]) when hex.All(char.IsAsciiHexDigit) => Addresses(query, [new(Convert.FromHexString(hex))]),
            _ => NoName,
        };
    }

    private ZoneAnswer Service(ZoneQuery query, string? dc, string name, string tag, Dictionary<string, IPAddress[]> followed)
    {
        var found = Instances(query, dc, name).Where(entry => entry.Checks.All(check => check.Status != RegisteredCheck.Critical)
            && entry.Service.Weights.Passing > 0 && (tag.Length == 0 || entry.Service.Tags.Contains(tag, StringComparer.OrdinalIgnoreCase)))
            .ToList();
        if (found.Count == 0)
            return (name, tag) == (Domain, "") ? Addresses(query, snapshot.Managers.Where(node => node.State == NodeState.Ready)
                .Select(node => node.Address)) : NoName;
        found = found.ConvertAll(entry => WithAddresses(entry, query, followed));
        if (query.Type == RrType.SRV)
            return new(Rcode.NoError, [.. found.Select(ToRecord).OfType<SrvRecord>().DistinctBy(one => (one.Target, one.Port))]);
        return found.TrueForAll(entry => entry.Addresses.Count == 0)
            && found[Random.Shared.Next(found.Count)].Service.Address is var target && ServiceRequest.IsHostName(target)
            ? new(Rcode.NoError, [new AliasRecord(target)])
            : Addresses(query, found.SelectMany(entry => entry.Addresses));
    }

    /// <summary>Resolves an instance address such as <c>db1.node.consul</c>, which the host's resolver need not know.</summary>
    private ConsulEntry WithAddresses(ConsulEntry entry, ZoneQuery query, Dictionary<string, IPAddress[]> followed)
    {
        var name = entry.Service.Address;
        if (entry.Addresses.Count > 0 || LabelsOf(name) is not { } labels)
            return entry;
        if (followed.Count < MaxFollowed && followed.TryAdd(name, []))
        {
            var records = Answer(query with { Labels = labels, Type = RrType.ANY }, followed).Records;
            followed[name] = [.. records.OfType<AddressRecord>().Select(record => record.Address)];
        }
        return entry with { Addresses = followed.GetValueOrDefault(name, []) };
    }

    private List<ConsulEntry> Instances(ZoneQuery query, string? dc, string name)
    {
        var key = (dc, name, query.Networks is null ? null : string.Join(' ', query.Networks), query.IsInternal);
        if (_instances.TryGetValue(key, out var known))
            return known;
        var catalog = new ConsulCatalog(snapshot, dc, null, routes)
        {
            Client = new(nodeId) { Networks = query.Networks, IsInternal = query.IsInternal },
            Reachability = reachability ?? ReachabilityTable.Empty,
        };
        return catalog.Instances(name, [], onlyPassing: false) is [_, ..] found ? _instances[key] = found : [];
    }

    private static ZoneAnswer Addresses(ZoneQuery query, IEnumerable<IPAddress> addresses) => new(Rcode.NoError,
    [
        .. addresses.Distinct().Where(address => query.Type == RrType.ANY
            || query.Type == (address.AddressFamily == AddressFamily.InterNetwork ? RrType.A : RrType.AAAA))
            .Select(address => new AddressRecord(address)),
    ]);

    private static SrvRecord? ToRecord(ConsulEntry entry)
    {
        var (node, service, checks) = entry;
        var weight = checks.All(check => check.Status == RegisteredCheck.Passing) ? service.Weights.Passing : service.Weights.Warning;
        if (ServiceRequest.IsHostName(service.Address))
            return new(service.Address, service.Port, weight, entry.Addresses);
        if (entry.Addresses is not [var address, ..])
            return null;
        var name = service.Address.Length == 0 ? $"{node.Node}.node" : $"{Convert.ToHexStringLower(address.GetAddressBytes())}.addr";
        return new($"{name}.{node.Datacenter}.{Domain}", service.Port, weight, [address]);
    }
}
