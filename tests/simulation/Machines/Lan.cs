using System.Runtime.CompilerServices;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Security;
using OverlayNet.Simulation.Etcd;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Machines;

/// <summary>The machines, and who can reach whom.</summary>
internal sealed class Lan
{
    public const int ApiPort = 7373, EtcdClientPort = 7379, EtcdPeerPort = 7380;
    private static readonly ConditionalWeakTable<NodeIdentity, Credentials> Parsed = [];

    public Lan(int machines, string directory)
    {
        Machines = [.. Enumerable.Range(1, machines).Select(number => new Machine(number, directory))];
        Raft = new FakeRaft((a, b) => CanPeer(At(a.Host)!, At(b.Host)!), new ProcessLife(Clock));
        Clock.Ticking += Raft.Settle;
    }

    public VirtualClock Clock { get; } = new();

    public List<Machine> Machines { get; }

    public FakeRaft Raft { get; }

    public Machine? At(string host) => Machines.Find(machine => machine.Host == host);

    public static bool IsOpen(Machine from, Machine? to, int port) =>
        to is { IsOn: true } && (from == to || !(from.ClosedPorts.Contains(port) || to.ClosedPorts.Contains(port)));

    /// <summary>The check of a TLS handshake, without the signatures, which would take most of the time.</summary>
    public bool Accepts(NodeIdentity checker, NodeIdentity shown, bool needsManager) => Of(shown) is var other
        && other.NotAfter > Clock.UtcNow && Of(checker).Trusted.Contains(other.Issuer) && (other.IsManager || !needsManager);

    /// <summary>Whether a client with a machine's certificate gets through to the etcd of another.</summary>
    public bool ReachesEtcd(Machine from, Machine? to, int port) => IsOpen(from, to, port) && (to!.Etcd is not { ExitReason: null }
        || (Accepts(to.EtcdIdentity!, from.Identity!.Current, true) && Accepts(from.Identity.Current, to.Identity!.Current, true)));

    private static Credentials Of(NodeIdentity identity) => Parsed.GetValue(identity, one => new(
        one.Certificate.NotAfter, one.Certificate.Issuer, CertificateSubject.Of(one.Certificate)?.Role == NodeRole.Manager,
        [.. one.Authorities.Select(authority => authority.Subject)]));

    private bool CanPeer(Machine a, Machine b) => ReachesEtcd(a, b, EtcdPeerPort) && ReachesEtcd(b, a, EtcdPeerPort);

    private sealed record Credentials(DateTimeOffset NotAfter, string Issuer, bool IsManager, string[] Trusted);
}
