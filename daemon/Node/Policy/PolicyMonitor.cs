using System.Collections.Concurrent;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Policy;

/// <summary>Copies the kernel's record of flows into the <see cref="FlowLog"/>, and ends the connections whose rule has gone.</summary>
internal sealed partial class PolicyMonitor(string nodeId, FlowLog log, TimeProvider time, ILogger<PolicyMonitor> logger)
{
    // The second sweep finds the connections that were being opened during the first.
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(10), SecondSweep = TimeSpan.FromSeconds(2);
    private const byte Icmp6 = 58;

    private readonly Lock _gate = new();
    private readonly ChangeSignal _changed = new();

    // The kernel's record outlasts the containers in it.
    private readonly ConcurrentDictionary<uint, (IReadOnlyList<string> Names, int Port, long At)> _identities = new();

    // By network id: when its policy, or a container's groups, last changed.
    private readonly ConcurrentDictionary<string, long> _changedAt = new();
    private volatile Applied _applied = new(Snapshot.Empty, []);
    private long _collectedAt;

    public Loop Loop => new("network policy", Step) { WakeOn = () => [_changed.Next] };

    /// <summary>Takes note of what the kernel has now. Quick, for the reconciler's thread.</summary>
    public void Follow(Snapshot snapshot, OverlayConfig overlay)
    {
        var (before, now) = (_applied, time.GetTimestamp());
        var networks = overlay.Networks.Where(network => network.Policy is not null)
            .ToDictionary(network => snapshot.Named(Kinds.Network, network.Name).First().Id);
        _applied = new(snapshot, networks);
        foreach (var (id, network) in networks)
        {
            var old = before.Networks.GetValueOrDefault(id)?.Policy;
            if (old == network.Policy)
                continue;
            foreach (var (number, (names, port)) in network.Policy!.Identities)
                _identities[number] = (names, port, now);
            if (old is null || !NetworkPolicy.AreSame(before.Snapshot.Networks[id].Policy, snapshot.Networks[id].Policy)
                || HasRegrouped(old, network.Policy))
            {
                _changedAt[id] = now;
                _changed.Set();
            }
        }
    }

    /// <summary>Up to date, with the connections that are open now.</summary>
    public NodeFlows Read(string networkId)
    {
        lock (_gate)
        {
            if (_applied is var applied && applied.Networks.ContainsKey(networkId))
                Collect(applied, networkId, sweeps: true);
            return log.Of(networkId);
        }
    }

    private static bool HasRegrouped(PolicyConfig before, PolicyConfig after) => before.Containers
        .Join(after.Containers, one => one.Mac, one => one.Mac, (old, now) => old.Identity != now.Identity).Contains(true);

    private TimeSpan Step()
    {
        lock (_gate)
        {
            var isDue = time.GetElapsedTime(_collectedAt) >= Interval;
            // Before the applied state, which Follow sets first.
            var changes = _changedAt.ToArray().ToDictionary();
            var applied = _applied;
            foreach (var change in changes.Where(change => time.GetElapsedTime(change.Value) >= SecondSweep))
                _changedAt.TryRemove(change);
            foreach (var id in applied.Networks.Keys.Where(id => isDue || changes.ContainsKey(id)))
                Collect(applied, id, sweeps: changes.ContainsKey(id));
            if (isDue)
                ForgetIdentities(applied);
            if (applied.Snapshot != Snapshot.Empty)
                log.Save(applied.Snapshot.Networks.ContainsKey);
            return !_changedAt.IsEmpty ? SecondSweep : applied.Networks.Count > 0 ? Interval : Loop.UntilWoken;
        }
    }

    private void ForgetIdentities(Applied applied)
    {
        _collectedAt = time.GetTimestamp();
        foreach (var (number, (names, port)) in applied.Networks.Values.SelectMany(network => network.Policy!.Identities))
            _identities[number] = (names, port, _collectedAt);
        foreach (var identity in _identities.Where(one => time.GetElapsedTime(one.Value.At) > PolicyRecord.Timeout))
            _identities.TryRemove(identity);
    }

    private void Collect(Applied applied, string networkId, bool sweeps)
    {
        var (network, now) = (applied.Networks[networkId], time.GetUtcNow());
        var parties = applied.Snapshot.PartiesOf(applied.Snapshot.Networks[networkId]);
        if (sweeps)
        {
            log.Add(networkId, OpenConnections.Sweep(parties, nodeId, (endpoint, e) => Log.NotSwept(logger, endpoint.Name, e.Reason()))
                .Select(open => Recorded(open.Flow, !open.Verdict.Allowed, now)));
        }
        try
        {
            using var netns = NamedNamespaces.OpenPinned(network.Netns);
            using var kernel = NfTables.Open(netns);
            log.Add(networkId, PolicyRecord.Flows(kernel).Select(flow => Named(flow, parties.Outside, now)).OfType<RecordedFlow>(),
                (now - PolicyRecord.SinceOverflow(kernel))?.ToUnixTimeMilliseconds() ?? 0);
            if (!sweeps)
                return;
            ForgetDeniedReplies(kernel, parties);
            log.Add(networkId, OpenConnections.Routed(parties, netns).Select(open => Recorded(open.Flow, isDenied: false, now)));
        }
        catch (KernelException e)
        {
            // The reconciler reports a missing namespace or table, and repairs it.
            Log.NotRead(logger, network.Name, e.Reason());
        }
    }

    private static void ForgetDeniedReplies(NfTables kernel, PolicyParties parties)
    {
        var byMac = parties.Containers.ToLookup(one => MacAddress.Parse(one.Endpoint.Mac), one => one.Party);
        PolicyRecord.ForgetReplies(kernel, (client, server, port) => (byMac[client].FirstOrDefault(), byMac[server].FirstOrDefault())
            is ({ } from, { } to) && !parties.Check(from, to, PolicyPorts.Udp, port).Verdict.Allowed);
    }

    /// <returns>Null: one end was not known, or has gone while the daemon was down.</returns>
    private RecordedFlow? Named(KernelFlow flow, OutsideAddresses outside, DateTimeOffset now)
    {
        var (from, to) = (_identities.GetValueOrDefault(flow.From), _identities.GetValueOrDefault(flow.To));
        var protocol = flow.Protocol == Icmp6 ? PolicyPorts.Icmp : flow.Protocol;
        return from.Names is null || (flow.Outside is { } address ? outside.NamesOf(address) : to.Names) is not { } destination ? null
            : Recorded(new(from.Names, destination, protocol, to.Port > 0 ? to.Port : flow.Port), flow.Denied, now - flow.Age);
    }

    private static RecordedFlow Recorded(PolicyFlow flow, bool isDenied, DateTimeOffset at) =>
        new(flow.From, flow.To, flow.Protocol, flow.Port, isDenied, at.ToUnixTimeMilliseconds(), at.ToUnixTimeMilliseconds());

    /// <param name="Networks">Those with a policy, by id.</param>
    private sealed record Applied(Snapshot Snapshot, Dictionary<string, OverlayNetwork> Networks);

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning, "endpoint {Name}: cannot apply the network policy to its open connections: {Reason}")]
        public static partial void NotSwept(ILogger logger, string name, string reason);

        [LoggerMessage(2, LogLevel.Debug, "network {Network}: cannot read the recorded flows: {Reason}")]
        public static partial void NotRead(ILogger logger, string network, string reason);
    }
}
