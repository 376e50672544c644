using System.Net;

namespace OverlayNet.Contracts.Routes;

/// <summary>Routes about a node's DNS server.</summary>
public static class DnsApi
{
    public static readonly ApiOperation<NoBody, DnsQueryReport> Query = new("GET", "/v1/dns/query", Access.Local,
        "Resolve a DNS name and explain the answer")
    {
        Query =
        [
            new("name", "DNS name to resolve"),
            new("type", "DNS record type; default: A"),
            new("from", "resolve as this endpoint, given by name, id or address; default: as the node itself"),
        ],
    };

    public static readonly ApiOperation<NoBody, List<DnsTableEntry>> Table = new("GET", "/v1/dns/table", Access.Local,
        "List the cluster DNS records that this node serves")
    { Query = [new("network", "only this network, by name or id; default: all")] };

    public static readonly ApiOperation<NoBody, List<DnsCacheEntry>> Cache = new("GET", "/v1/dns/cache", Access.Local,
        "List cached answers from upstream DNS servers");

    public static readonly ApiOperation<NoBody, NoBody> Flush = new("POST", "/v1/dns/flush", Access.Local, "Flush the DNS cache")
    { Success = HttpStatusCode.NoContent, Query = [new("domain", "flush only this domain and its subdomains; default: all")] };

    public static readonly ApiOperation<NoBody, List<string>> Upstreams = new("GET", "/v1/dns/upstreams", Access.Local,
        "List the upstream DNS servers used for external names");
}
