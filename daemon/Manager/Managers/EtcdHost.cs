using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Managers;

/// <summary>Runs the etcd that is installed on this host.</summary>
internal sealed class EtcdHost(DaemonOptions options, IdentityHolder identity, TimeProvider time) : IEtcdHost
{
    private readonly EtcdProcess _process = new(() => EtcdPlace.Of(options, identity.Current.Membership));
    private readonly EtcdReserve _reserve = new();

    public bool IsRunning => _process.Running is not null;

    public string ExitReason => _process.Log.ExitReason();

    public string Trust => _process.Trust;

    public bool HasAddress => RouteAddresses.HostHas(Self.HostAddress);

    private Membership Self => identity.Current.Membership;

    public Task<Version?> VersionAsync() => EtcdProgram.VersionAsync();

    public Task<Version?> RequireAsync() => EtcdProgram.RequireAsync();

    public Task PreflightAsync(CancellationToken cancel) =>
        new EtcdPreflight(options, time).RequireAsync(Self.NodeName, Self.HostAddress, cancel);

    public Task StartAsync(StoreRecord record) => _process.StartAsync(record);

    public Task StopAsync() => _process.StopAsync();

    public void Maintain(StoreRecord record)
    {
        if (_process.Running is { } pid)
            _reserve.Keep(_process.DataPath(record), pid);
        _process.Log.Rotate();
    }

    public Task<BackupFile> ReadAsync(StoreRecord record, CancellationToken cancel) =>
        new EtcdDataReader(Self, time).ReadAsync(_process.DataPath(record), Path.Combine(options.State, "etcd-export"), cancel);

    public IEtcdChannel Connect(Uri member) => new EtcdChannel(member, () => ClusterTls.CreateHandler(() => identity.Current));
}
