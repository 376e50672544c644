using OverlayNet.Vip.Fence;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>What all floating VIPs of a node share.</summary>
/// <param name="States">Gives a set's reporter, which outlives restarts of its instance.</param>
/// <param name="Record">Takes an action and a message for the events; called from any thread, and must be cheap.</param>
/// <param name="Incarnation">Gives the registry's incarnation, and when this node first saw it.</param>
/// <param name="WhyYielded">Gives the reason why this node leaves a set to another member; null: it does not.</param>
internal sealed record VipServices(
    string NodeId, RegistryLeaseStore Leases, Func<string, VipStateReporter> States, GateDispatcher Dispatcher,
    Action<FloatingVipInstance, string, string> Record, TimeProvider Time, ILogger Logger, IPromisePeers? Peers, FenceWatchdog? Watchdog,
    Func<SeenIncarnation> Incarnation, HeldAddresses Held, Func<string, string?> WhyYielded);
