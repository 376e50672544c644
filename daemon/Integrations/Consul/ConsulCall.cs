using System.Net;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Consul;

/// <summary>One request to the Consul API.</summary>
/// <param name="Argument">The ID, name or key at the end of the path, decoded.</param>
/// <param name="HasToken">The node has a token, and the request has presented it.</param>
internal sealed record ConsulCall(HttpContext Context, ConsulRuntime Runtime, string Argument, bool HasToken)
{
    /// <summary>The secret that it has presented, if it may only read.</summary>
    public string? ReadOnlyToken { get; init; }

    /// <summary>The network in which a container has connected; null: the request came to the host's listener.</summary>
    public string? NetworkId { get; init; }

    public IPAddress? Caller => Context.Connection.RemoteIpAddress?.Unmapped();

    /// <summary>The caller may change host services.</summary>
    public bool IsTrusted => HasToken || (Caller is { } caller && IPAddress.IsLoopback(caller));

    /// <exception cref="ConsulException">403: its token has been revoked since the request began.</exception>
    public CatalogClient ClientIn(Snapshot snapshot)
    {
        var nodeId = Runtime.Agent.Cluster.NodeId;
        var client = NetworkId is null ? new CatalogClient(nodeId) : CatalogClient.ContainerAt(snapshot, nodeId, NetworkId, Caller);
        return ReadOnlyToken is null ? client : client with { Allowed = Runtime.Tokens.RequireReadOnly(ReadOnlyToken, snapshot).Networks };
    }

    /// <returns>Null: the parameter is absent or empty.</returns>
    public string? Query(string name) => All(name).FirstOrDefault();

    public List<string> All(string name) => [.. Context.Request.Query[name].OfType<string>().Where(value => value.Length > 0)];

    public bool Has(string name) => Context.Request.Query.ContainsKey(name);

    /// <summary>As in Consul, a parameter without a value is true.</summary>
    public bool Flag(string name) => Has(name) && (Query(name) is not { } text || ConsulBody.QueryFlag(name, text));
}
