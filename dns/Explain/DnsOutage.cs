using System.Net;

namespace OverlayNet.Dns;

/// <summary>External names that cannot be resolved, because none of their upstream servers can be used.</summary>
/// <param name="Domain">Empty: all names that have no servers of their own.</param>
/// <param name="Servers">Empty: none is configured, apart from this server's own addresses.</param>
public sealed record DnsOutage(string Domain, IReadOnlyList<(IPEndPoint Server, UpstreamFault Fault)> Servers);

public enum UpstreamFault
{
    Down,

    /// <summary>It forwards queries back to this server.</summary>
    Loop,

    /// <summary>It answers only with errors.</summary>
    Rejecting,
}
