using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.DnsRedirect;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>Gathers what a heartbeat tells the managers about this node.</summary>
internal sealed class HeartbeatComposer(
    NodeContext local, DaemonOptions options, OwnSession? session, HostWatch host, Reconciler reconciler, DataPlane plane,
    FloatingVipRunner vips, TunnelKeys? tunnelKeys, IReadOnlyList<KernelFeature> features, OwnObservations observations)
{
    /// <summary>What to say of this node's certificate and the CAs it trusts; null: nothing.</summary>
    public Func<NodeTrust>? Trust { get; set; }

    /// <summary>Gives <see cref="Node.Store"/>.</summary>
    public Func<string?>? StoreState { get; set; }

    public HeartbeatRequest Compose()
    {
        // A heartbeat through another interface would keep backends in service that no other node can reach.
        if (local.Membership.Role == NodeRole.Worker && session?.Place is { Address: null })
            throw new IOException($"this host does not have the node's address {local.Membership.HostAddress}, so no heartbeat is sent");
        // Heartbeats also come with every application; the host need not be read again for each.
        // Each network gives the host a link and routes, so a host with many is read less often.
        Supervisor.Guard("heartbeat", "this host's MTU and routes",
            () => host.RefreshIfOlder(options.HeartbeatInterval * Math.Clamp(plane.NetworkCount / 10, 1, 4)));
        var (self, follower, facts) = (local.Membership, local.Follower, host.Current);
        return new HeartbeatRequest
        {
            NodeId = self.NodeId,
            AppliedRevision = reconciler.AppliedRevision,
            Tunnel = tunnelKeys?.Published(),
            HostRoutes = facts.Routes,
            Lans = facts.Lans,
            HostNetworks = options.HostNetworks,
            NameServers = facts.NameServers,
            VrrpSources = vips.Sources,
            VipReports = OwnVipReports.Of(vips, follower.Current) is [_, ..] reports ? reports : null,
            EndedNamespaces = ConflictUpkeep.Ended(follower.Committed.Nodes.GetValueOrDefault(self.NodeId), File.Exists),
            FailingNetworks = reconciler.Last.Errors.Keys.Where(follower.Committed.Networks.ContainsKey).ToList() is [_, ..] failing
                ? failing
                : null,
            Observations = observations.Read(),
            Store = StoreState?.Invoke(),
            UnderlayMtu = facts.Mtu,
            LocalAddress = self.LocalAddress,
            Features = [.. features.Where(feature => feature.Present).Select(feature => feature.Name)],
            Version = Protocol.Release,
            ProtocolVersion = Protocol.Version,
            Trust = Trust?.Invoke().Trust ?? "",
            Issuer = Trust?.Invoke().Issuer ?? "",
        };
    }
}
