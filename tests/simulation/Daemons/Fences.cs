using System.Net;
using Microsoft.Extensions.Logging;
using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;
using OverlayNet.Simulation.Time;
using OverlayNet.Vip.Fence;

namespace OverlayNet.Simulation.Daemons;

/// <summary>Runs the <see cref="FenceMachine"/> for each floating VIP of a node, with a gate that is only a deadline.</summary>
internal sealed class Fences(string nodeId, RegistryClient client, SnapshotFollower follower, VirtualClock clock, ProcessLife life,
    ILoggerFactory loggers)
{
    // The longest lease that a cluster allows, because renewals are most of a history's work.
    private static readonly FenceTiming Timing = new()
    {
        Ttl = TimeSpan.FromSeconds(10),
        RenewInterval = TimeSpan.FromSeconds(3),
        CommitTimeout = TimeSpan.FromSeconds(2),
        SkewUnit = TimeSpan.FromSeconds(2),
    };

    private readonly RegistryLeaseStore _store = new(client, nodeId, life, loggers.CreateLogger<RegistryLeaseStore>());
    private readonly Dictionary<string, Fence> _fences = [];

    /// <summary>A gate has got a new deadline.</summary>
    public event Action? GateSet;

    public Loop[] Loops => [_store.Loop, new("fences", Loop.UntilWoken, Reconcile) { WakeOn = () => [follower.Changed] }];

    /// <summary>The addresses whose gates are open.</summary>
    public IEnumerable<IPAddress> Open => _fences.Values.Where(fence => fence.IsOpen).SelectMany(fence => fence.Addresses);

    private void Reconcile()
    {
        var snapshot = follower.Current;
        var wanted = snapshot.Nodes.GetValueOrDefault(nodeId) is not { } self ? []
            : snapshot.Vips.Values.Where(vip => vip.PriorityOf(self) > 0).ToDictionary(vip => vip.LeaseSet, vip => (vip, self));
        foreach (var set in _fences.Keys.Except(wanted.Keys).ToList())
        {
            _fences[set].Dispose();
            _fences.Remove(set);
        }
        foreach (var (set, (vip, node)) in wanted.Where(entry => !_fences.ContainsKey(entry.Key)))
        {
            IReadOnlyList<IPAddress> addresses = [.. FloatingVipRules.AddressesOf(vip)];
            var config = new FenceConfig { VipSet = set, Node = nodeId, Timing = Timing };
            _fences[set] = new Fence(FenceNode.Create(config, vip.PriorityOf(node)), addresses, _store.For(set, () => [], () => addresses),
                () => GateSet?.Invoke(), clock, life);
        }
    }

    private sealed class Fence : IDisposable
    {
        private readonly ILeaseStore _leases;
        private readonly Action _gateSet;
        private readonly VirtualClock _clock;
        private readonly ProcessLife _life;
        private readonly IDisposable _watch;
        private readonly ITimer _timer;
        private FenceNode _node;
        private TimeSpan _deadline;
        private bool _isEnded;

        public Fence(FenceNode node, IReadOnlyList<IPAddress> addresses, ILeaseStore leases, Action gateSet, VirtualClock clock,
            ProcessLife life)
        {
            (_node, Addresses, _leases, _gateSet, _clock, _life) = (node, addresses, leases, gateSet, clock, life);
            _timer = life.CreateTimer(_ => Step(new FenceInput.TimersDue()), null, Timeout.InfiniteTimeSpan, TimeSpan.Zero);
            _watch = leases.Watch(Set, lease => Step(new FenceInput.LeaseObserved(lease.Record, lease.Revision, lease.Incarnation)),
                bid => Step(new FenceInput.BidObserved(bid.Node, bid.Priority, bid.Forced)));
            Step(new FenceInput.Started());
        }

        public IReadOnlyList<IPAddress> Addresses { get; }

        public bool IsOpen => Now < _deadline;

        private TimeSpan Now => _clock.Elapsed;

        private string Set => _node.Config.VipSet;

        public void Dispose()
        {
            _isEnded = true;
            _watch.Dispose();
            _timer.Dispose();
        }

        private void Step(FenceInput input)
        {
            if (_isEnded)
                return;
            (_node, var outputs) = FenceMachine.Step(_node, Now, input);
            foreach (var output in outputs)
            {
                if (output is FenceOutput.SetGate gate)
                {
                    _deadline = gate.Deadline;
                    _gateSet();
                }
                else if (output is FenceOutput.Commit or FenceOutput.Read or FenceOutput.PlaceBid)
                {
                    _ = CallAsync(output);
                }
            }
            _timer.Change(_node.NextTimer == TimeSpan.MaxValue ? Timeout.InfiniteTimeSpan : _node.NextTimer - Now, TimeSpan.Zero);
        }

        /// <summary>A call that fails gets no answer, and the machine's own timeout follows.</summary>
        private async Task CallAsync(FenceOutput call)
        {
            await Task.Yield();
            using var limit = new CancellationTokenSource(Timing.CommitTimeout, _life);
            try
            {
                if (call is FenceOutput.Commit commit)
                {
                    var (outcome, revision) =
                        await _leases.CommitAsync(Set, commit.Record, commit.GuardRevision, commit.GuardIncarnation, limit.Token);
                    Step(new FenceInput.CommitReplied(commit.Id, outcome, revision));
                }
                else if (call is FenceOutput.Read read)
                {
                    var lease = await _leases.ReadAsync(Set, limit.Token);
                    Step(new FenceInput.LeaseObserved(lease.Record, lease.Revision, lease.Incarnation, read.Id));
                }
                else if (call is FenceOutput.PlaceBid bid)
                {
                    await _leases.PlaceBidAsync(Set, new LeaseBid(_node.Config.Node, bid.Priority, Forced: false), limit.Token);
                }
            }
            catch (Exception e) when (e is RegistryException or OperationCanceledException or IOException)
            {
                // See above.
            }
        }
    }
}
