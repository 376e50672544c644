using System.Collections.Immutable;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Agent;

/// <summary>A container on this node, running or stopped, that needs addresses in a network when it starts again.</summary>
/// <param name="Id">Docker's id of the container, or else the id of its last endpoint.</param>
/// <param name="Address4">What Docker's <c>--ip</c> asks for, or else the container's last address; null: any.</param>
internal sealed record RestartClaim(string NetworkId, string Id, IPAddress? Address4 = null, IPAddress? Address6 = null)
{
    public bool IsDocker { get; init; }

    /// <summary>Docker has created the container but never started it.</summary>
    public bool IsNew { get; init; }

    /// <inheritdoc cref="Endpoint.RestartName"/>
    public string? Name { get; init; }

    /// <summary>When its endpoint ended; null while it has one, and for Docker.</summary>
    public long? StoppedAtUnixMs { get; init; }

    public IPAddress? Address(int bits) => bits == 32 ? Address4 : Address6;
}

/// <summary>
/// Keeps the list of containers that may start again. Docker lists its containers. Other runtimes do not say whether a container was
/// stopped or removed, so their claims expire, or give way to new containers. Pure.
/// </summary>
internal static class RestartClaims
{
    /// <summary>With this many stopped containers in a network, each new container replaces the one that stopped first.</summary>
    public const int MaxStopped = 16;

    public static readonly TimeSpan Lifetime = TimeSpan.FromDays(7);

    /// <param name="endpoints">This node's containers.</param>
    /// <param name="expireBefore">Claims that stopped before this time are dropped.</param>
    public static ImmutableList<RestartClaim> Track(ImmutableList<RestartClaim> claims, Snapshot snapshot, IEnumerable<Endpoint> endpoints,
        long nowUnixMs, long expireBefore)
    {
        var byRuntime = endpoints.Where(Reserves.IsRestartable).ToLookup(RuntimeLabels.IsConfiguredByRuntime);
        var running = byRuntime[false].ToDictionary(endpoint => (endpoint.NetworkId, endpoint.Id));
        var next = new List<RestartClaim>();
        foreach (var claim in claims.Where(claim => snapshot.Networks.ContainsKey(claim.NetworkId)))
        {
            if (claim.IsDocker)
                next.Add(claim);
            else if (running.Remove((claim.NetworkId, claim.Id), out var endpoint))
                next.Add(Of(endpoint));
            else if (!(claim.StoppedAtUnixMs < expireBefore))
                next.Add(claim with { StoppedAtUnixMs = claim.StoppedAtUnixMs ?? nowUnixMs });
        }
        foreach (var endpoint in running.Values)
        {
            var stopped = next.Where(claim => claim.NetworkId == endpoint.NetworkId && claim.StoppedAtUnixMs is not null)
                .OrderBy(claim => claim.StoppedAtUnixMs).ToList();
            if ((stopped.Find(claim => claim.Name is not null && claim.Name == endpoint.RestartName)
                ?? (stopped.Count >= MaxStopped ? stopped[0] : null)) is { } replaced)
                next.Remove(replaced);
            next.Add(Of(endpoint));
        }
        // Until Docker lists its containers, or if it never does, there are at least as many as it has endpoints.
        foreach (var network in byRuntime[true].GroupBy(endpoint => endpoint.NetworkId))
        {
            var missing = network.Count() - next.Count(claim => claim.IsDocker && claim.NetworkId == network.Key);
            next.AddRange(Enumerable.Repeat(new RestartClaim(network.Key, "") { IsDocker = true }, Math.Max(0, missing)));
        }
        return next.SequenceEqual(claims) ? claims : [.. next];
    }

    /// <summary>The claim of the container that a request is for: by the endpoint's id, or else by its name.</summary>
    public static RestartClaim? Find(IEnumerable<RestartClaim> claims, string networkId, EndpointCreateRequest request) => claims
        .Where(claim => claim.NetworkId == networkId && !claim.IsDocker
            && (claim.Id == request.Id || (claim.Name is not null && claim.Name == request.RestartName)))
        .OrderBy(claim => claim.Id != request.Id).ThenBy(claim => claim.StoppedAtUnixMs is null).FirstOrDefault();

    private static RestartClaim Of(Endpoint endpoint) =>
        new(endpoint.NetworkId, endpoint.Id, endpoint.Address4, endpoint.Address6) { Name = endpoint.RestartName };
}
