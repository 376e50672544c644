using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Dns;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Managers;

/// <summary>
/// Follows the names of external backends. A manager does, and the registry keeps the answer: so every node balances over the same
/// addresses, checks speak of the same servers, and the last good answer outlives resolvers and restarts.
/// </summary>
/// <param name="ask">A question to this node's resolver, by name and record type.</param>
internal sealed class BackendNames(ClusterRegistry registry, string nodeId, Func<string, string, Task<DnsExplanation>> ask,
    EventLogger events, TimeProvider time)
{
    /// <summary>A name is not asked for more often, whatever its answer allows, nor more seldom.</summary>
    public static readonly TimeSpan Min = TimeSpan.FromSeconds(5), Max = TimeSpan.FromMinutes(5);

    /// <summary>How long a manager may be silent before the next one takes over.</summary>
    private static readonly TimeSpan SilentAfter = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100), Look = TimeSpan.FromSeconds(1);
    private readonly Dictionary<string, long> _dueAt = [];
    private readonly Dictionary<string, string> _said = [];
    private HashSet<(string Service, string Host)> _named = [];

    /// <summary>A new service is looked at soon, without a look for each change of a busy registry.</summary>
    public Loop Loop => new("names of backends", async stop =>
    {
        await FollowDueAsync(stop);
        return _named.Count > 0 ? Look : Loop.UntilWoken;
    })
    { WakeOn = () => [registry.Replica.NextChange], MinPause = Pause };

    private async Task FollowDueAsync(CancellationToken stop)
    {
        var snapshot = registry.Current;
        foreach (var host in Due(snapshot))
            await FollowAsync(snapshot, host, stop);
    }

    /// <summary>Asks once for one name and writes what follows.</summary>
    internal async Task FollowAsync(Snapshot snapshot, string host, CancellationToken stop)
    {
        var (addresses, ttl, problem) = await ResolveAsync(host);
        var refused = addresses.Select(address => (address, Problem: ExternalAddresses.Problem(snapshot, address)))
            .Where(entry => entry.Problem is not null).ToList();
        if (refused.Count > 0)
            problem = "ignored addresses that cannot be external backends: " +
                $"{string.Join("; ", refused.Select(entry => $"{entry.address}: {entry.Problem}"))}";
        Say(snapshot, host, problem);
        _dueAt[host] = time.GetTimestamp() +
            (long)(Math.Clamp(ttl.TotalSeconds, Min.TotalSeconds, Max.TotalSeconds) * time.TimestampFrequency);
        // Nothing at all is no answer: the last good one stays. What is refused goes, even if it was all.
        if (addresses.Count == 0)
            return;
        try
        {
            await registry.ExternalBackends.SetAddressesAsync(host, [.. addresses.Except(refused.Select(entry => entry.address))], stop);
        }
        catch (RegistryException)
        {
            // Without a majority: asked again when the name is due, and the last answer stays until then.
        }
    }

    private List<string> Due(Snapshot snapshot)
    {
        var named = snapshot.WatchedServices.SelectMany(
            service => service.Backends.Where(backend => Prefixes.ParseAddress(backend.Host) is null)
                .Select(backend => (service.Id, backend.Host))).ToHashSet();
        // Another service may name a host that is known already: it has no server of it yet.
        foreach (var (_, host) in named.Except(_named))
            _dueAt.Remove(host);
        _named = named;
        var hosts = named.Select(backend => backend.Host).ToHashSet();
        foreach (var gone in _dueAt.Keys.Where(host => !hosts.Contains(host)).ToList())
        {
            _dueAt.Remove(gone);
            _said.Remove(gone);
        }
        var now = time.GetTimestamp();
        return IsTurn(snapshot) ? [.. hosts.Where(host => !_dueAt.TryGetValue(host, out var due) || due <= now)] : [];
    }

    /// <summary>One manager asks for all: the first by id that is heard. A witness may see other DNS servers, so it is last.</summary>
    private bool IsTurn(Snapshot snapshot) => snapshot.Managers
        .Where(node => node.Id == nodeId || registry.Heartbeats.SinceHeard(node.Id) < SilentAfter)
        .Order(WitnessRules.DutyOrder).FirstOrDefault()?.Id == nodeId;

    /// <returns>In an order that does not depend on the answer's.</returns>
    private async Task<(IReadOnlyList<IPAddress> Addresses, TimeSpan Ttl, string? Problem)> ResolveAsync(string host)
    {
        var answers = await Task.WhenAll(ask(host, "A"), ask(host, "AAAA"));
        // Half an answer would take the other family's servers away.
        if (answers.FirstOrDefault(answer => answer.Rcode is not (Rcode.NoError or Rcode.NxDomain)) is { } failed)
            return ([], TimeSpan.Zero, $"DNS lookup of the external backend failed ({failed.Rcode}); keeping the last known addresses");
        var records = answers.SelectMany(answer => answer.Answers).ToList();
        var addresses = records.Where(record => record.Type is "A" or "AAAA").Select(record => IPAddress.Parse(record.Data)).Distinct()
            .OrderBy(address => address.ToString(), StringComparer.Ordinal).ToList();
        return addresses.Count == 0
            ? ([], TimeSpan.Zero, "the external backend's name has no A or AAAA record; keeping the last known addresses")
            : (addresses, TimeSpan.FromSeconds(records.Min(record => record.Ttl)), null);
    }

    /// <summary>Once for each problem, and once when it is over.</summary>
    private void Say(Snapshot snapshot, string host, string? problem)
    {
        if (_said.GetValueOrDefault(host) == problem)
            return;
        if (problem is null)
            _said.Remove(host);
        else
            _said[host] = problem;
        events("service", problem is null ? "backend-found" : "backend-problem", host,
            problem ?? "the external backend's name resolves again", snapshot.Revision);
    }
}
