using System.Net;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Discovery;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>A backup restored on a machine that is a member of nothing: it becomes the cluster's first manager.</summary>
internal static class FirstRestore
{
    private const int MaxProbedNodes = 64;

    public sealed record Result(NodeIdentity Identity, IEmbeddedStore Store, IReadOnlyList<string> Steps);

    /// <param name="Before">The registry in the backup.</param>
    /// <param name="Node">What this host becomes.</param>
    public sealed record Prepared(BackupFile Backup, Snapshot Before, Node Node, RestorePlan Plan);

    /// <summary>Validates and plans, and changes nothing.</summary>
    /// <exception cref="RegistryException">Not a backup, or no address to be reached at.</exception>
    public static Prepared Prepare(DaemonOptions options, RestoreRequest request, TimeProvider time)
    {
        ExternalStore.RefuseRestore(options);
        var (backup, before) = RegistryRecovery.LoadBackup(request.File);
        var name = Names.Label("nodeName", request.NodeName ?? options.NodeName);
        var own = request.Address ?? options.NodeAddress ?? before.Find(Kinds.Node, name).Value?.HostAddress
            ?? throw Refuse.Invalid("invalid-address", "address", null, "cannot determine the address at which other nodes reach this host",
                "give the address with --address");
        var known = before.Nodes.Values.FirstOrDefault(node => node.Name == name);
        var (address, local) = NodeAddresses.Of(own, options.AdvertiseAddress ?? (own.Equals(known?.LocalAddress) ? known.Address : null));
        if (before.Nodes.Values.FirstOrDefault(node => node.Address.Equals(address) && node.Name != name) is { } other)
            throw Refuse.Conflict("address-taken", "address", address.ToString(), $"node '{other.Name}' in the backup has this address",
                $"restore as that node (--name {other.Name}), or give another address");
        var node = (known ?? new Node
        {
            Id = RandomNumberGenerator.GetHexString(12, lowercase: true),
            Name = name,
            Dc = options.GivenDc ?? before.Managers.FirstOrDefault()?.Dc ?? options.Dc,
            Address = address
        }) with
        {
            Role = NodeRole.Manager,
            Address = address,
            LocalAddress = local,
            ApiPort = options.ApiPort,
        };
        NodeAddresses.CheckReachable(address);
        return new Prepared(backup, before, node,
            new RestorePlan(backup, Snapshot.Empty, null, node, time.GetUtcNow(), keepsNewer: request.KeepNewer));
    }

    /// <summary>At a member's address, the other managers would find this host and give up their registry for the backup's.</summary>
    /// <exception cref="RegistryException">The cluster has a working manager.</exception>
    public static async Task RefuseWhileClusterWorksAsync(Prepared prepared, CancellationToken cancel)
    {
        var nodes = prepared.Before.Nodes.Values.ToLookup(node => node.Address.Equals(prepared.Node.Address));
        if (!nodes.Contains(true))
            return;
        var answers = await Task.WhenAll(nodes[false].OrderByDescending(node => node.Role).Take(MaxProbedNodes).Select(async node =>
            await NodeProbe.IsManagerOfAsync(prepared.Before.ClusterId, HostPort.Of(node).ToUri(), cancel) ? node : null));
        if (answers.OfType<Node>().FirstOrDefault() is { } working)
            throw Refuse.Conflict("registry-works", "registry", null,
                $"manager {working.Name} is working, and a restore here would discard its changes and revocations since the backup",
                $"add this host with 'overlaynet join --token TOKEN {HostPort.Format(working.Address, working.ApiPort)}'; to go back to " +
                    $"the backup, restore it on {working.Name}, or stop the other managers first");
    }

    public static async Task<Result> RunAsync(
        DaemonOptions options, Prepared prepared, IDatabaseFiles databases, TimeProvider time, CancellationToken cancel)
    {
        var (backup, before, node, plan) = prepared;
        var (name, address) = (node.Name, node.Address);
        var identity = new StoreIdentity(backup.Header.ClusterId, StoreIdentity.Next(backup.Header.Incarnation, time.GetUtcNow()));
        var restored = await CreateAsync(databases, Path.Combine(options.State, StoreFiles.DatabaseFile), identity,
            plan.ContentOf(identity.Incarnation), cancel);
        var secrets = new ClusterSecrets(restored, time, options.CertificateLife);
        using var authority = await secrets.AuthorityAsync(cancel);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var certificate = authority.Sign(NodeKeys.CreateRequest(key, name),
            new CertificateSubject(node.Id, NodeRole.Manager, identity.ClusterId), name, address);
        var saved = NodeIdentity.Save(options.State, new Membership
        {
            NodeId = node.Id,
            NodeName = name,
            ClusterId = identity.ClusterId,
            ClusterDomain = before.ClusterDomain,
            Dc = node.Dc,
            Role = NodeRole.Manager,
            Address = address,
            ApiPort = options.ApiPort,
            LocalAddress = node.LocalAddress,
            Managers = [HostPort.Format(address, options.ApiPort)],
        }, certificate, key, await secrets.TrustPemAsync(cancel));
        return new Result(saved, restored,
        [
            $"this host is now the manager of cluster {identity.ClusterId}, as node {name} ({node.Id}), " +
                $"{(!before.Nodes.ContainsKey(node.Id) ? "which is not in the backup" : "which it replaces")}",
            $"restored the cluster state into SQLite (generation {identity.Incarnation}); " +
                (before.Managers.Any(manager => manager.Address.Equals(address)) ? $"nodes that can reach {address} reconnect automatically"
                    : $"{address} is a new manager address, so run 'overlaynet join' on one running node, and the others follow"),
            "no addresses are allocated until every node has reported its endpoints, and floating VIP leases are granted only after the " +
                "old leases have expired; remove nodes that will not return: overlaynet node rm --force NAME",
        ]);
    }

    private static async Task<IEmbeddedStore> CreateAsync(IDatabaseFiles databases, string path, StoreIdentity identity,
        IReadOnlyList<Put> content, CancellationToken cancel)
    {
        try
        {
            var whole = path + StoreFiles.RestoredEnding;
            await databases.CreateAsync(whole, identity, content, cancel);
            FileOps.Rename(whole, path);
            SqliteStore.Remove(whole);
            return databases.Open(path);
        }
        catch (RegistryStoreException e)
        {
            throw Refuse.Unavailable($"the backup could not be restored: {e.Message}");
        }
    }
}
