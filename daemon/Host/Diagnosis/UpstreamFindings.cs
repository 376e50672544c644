using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>What <c>status</c> and <c>doctor</c> say when external names have no usable DNS server. Pure.</summary>
internal static class UpstreamFindings
{
    public static readonly DoctorCheck Check = DoctorChecks.DnsNoUpstream;

    /// <summary>The status of the DNS part, failed if there is an outage.</summary>
    public static PartStatus Apply(PartStatus dns, IReadOnlyList<DnsOutage> outages, Snapshot snapshot) => outages.Count == 0 || !dns.Ok
        ? dns
        : dns with { Ok = false, LastError = string.Join("; ", outages.Select(outage => Describe(outage, snapshot))) };

    /// <param name="upstreams">How many there are in all. If all are down, the command's own probes show that, and are more recent.</param>
    public static IEnumerable<Finding> Of(IReadOnlyList<DnsOutage> outages, int upstreams, Snapshot snapshot) => outages
        .Where(outage => upstreams == 0 || outage.Servers.Count(entry => entry.Fault == UpstreamFault.Down) < upstreams
            || outage.Servers.Any(entry => NetworkOf(entry.Server.Address, snapshot) is not null))
        .Select(outage => ToFinding(outage, snapshot));

    /// <summary>Lost redundancy: servers that answer only with errors, while others resolve their names.</summary>
    public static IEnumerable<Finding> OfRejecting(IEnumerable<IPEndPoint> rejecting, IReadOnlyList<DnsOutage> outages) =>
        from server in rejecting.Except(outages.SelectMany(outage => outage.Servers).Select(entry => entry.Server))
        select DoctorChecks.DnsUpstream.Found(server.Address.ToString(),
            $"upstream DNS server {server.Address} answers only with errors; other servers resolve its names",
            "it rejects a query that it answered before",
            "check the server's access list and its own upstream servers, or remove it from dns.upstreams or dns.domains");

    private static Finding ToFinding(DnsOutage outage, Snapshot snapshot) =>
        Check.Found(outage.Domain.Length > 0 ? outage.Domain : "external names",
        Describe(outage, snapshot), null,
        outage.Servers.Any(entry => entry.Fault == UpstreamFault.Loop)
            ? $"let that server forward only {snapshot.ClusterDomain} to this node; it is then used again within 10 s"
            : $"start or correct the server, or set {(outage.Domain.Length > 0 ? "dns.domains" : "dns.upstreams")} in overlaynetd.yaml");

    private static string Describe(DnsOutage outage, Snapshot snapshot) =>
        $"no usable upstream DNS server{(outage.Domain.Length > 0 ? $" for {outage.Domain}" : "")}: " + (outage.Servers.Count == 0
            ? "the only ones configured are this node's own resolver"
            : string.Join(", ", outage.Servers.Select(entry => $"{entry.Server} {Describe(entry.Server.Address, entry.Fault, snapshot)}")));

    private static string Describe(IPAddress server, UpstreamFault fault, Snapshot snapshot) => fault switch
    {
        UpstreamFault.Loop => "forwards queries back to this node",
        UpstreamFault.Rejecting => "answers only with errors",
        _ => NetworkOf(server, snapshot) is { } network
            ? $"does not answer (its address is in the subnet of network '{network.Name}')"
            : "does not answer",
    };

    private static Network? NetworkOf(IPAddress server, Snapshot snapshot) =>
        snapshot.Networks.Values.FirstOrDefault(network => network.Subnets().Any(subnet => subnet.Contains(server)));
}
