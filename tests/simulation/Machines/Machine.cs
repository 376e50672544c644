using System.Net;
using OverlayNet.Daemon.Security;
using OverlayNet.Simulation.Etcd;

namespace OverlayNet.Simulation.Machines;

/// <summary>A simulated host, and what outlives a run of its daemon.</summary>
internal sealed class Machine(int number, string directory)
{
    public string Name { get; } = $"node{number}";

    public IPAddress Address { get; } = IPAddress.Parse($"192.0.2.{number}");

    public string Host { get; } = $"192.0.2.{number}";

    public Disk Disk { get; } = new(Path.Combine(directory, $"node{number}"));

    public bool IsOn { get; set; } = true;

    /// <summary>The TCP ports that its firewall drops, in both directions.</summary>
    public int[] ClosedPorts { get; set; } = [];

    /// <summary>How long its daemon's requests are on their way.</summary>
    public TimeSpan Latency { get; set; }

    /// <summary>Null: no daemon runs.</summary>
    public ApiListener? Listener { get; set; }

    /// <summary>Gives the certificate that the daemon and etcd show; null: it never was a member.</summary>
    public IdentityHolder? Identity { get; set; }

    /// <summary>The last etcd process, which may have exited; null: there was none since the host started.</summary>
    public FakeMember? Etcd { get; set; }

    /// <summary>The identity that this process was started with, whose CAs it trusts.</summary>
    public NodeIdentity? EtcdIdentity { get; set; }

    /// <summary>The data directory of this process.</summary>
    public string? EtcdDirectory { get; set; }
}
