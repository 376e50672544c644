using OverlayNet.Daemon.Registry.Store.Etcd;

namespace OverlayNet.Daemon.Managers;

/// <summary>The etcd program on a manager's host, and the process that runs the manager's member.</summary>
internal interface IEtcdHost
{
    bool IsRunning { get; }

    /// <inheritdoc cref="EtcdLog.ExitReason"/>
    string ExitReason { get; }

    /// <inheritdoc cref="EtcdProcess.Trust"/>
    string Trust { get; }

    /// <summary>The host has the address that the member listens on.</summary>
    bool HasAddress { get; }

    /// <inheritdoc cref="EtcdProgram.VersionAsync"/>
    Task<Version?> VersionAsync();

    /// <inheritdoc cref="EtcdProgram.RequireAsync"/>
    Task<Version?> RequireAsync();

    /// <inheritdoc cref="EtcdPreflight.RequireAsync"/>
    Task PreflightAsync(CancellationToken cancel);

    /// <inheritdoc cref="EtcdProcess.StartAsync"/>
    Task StartAsync(StoreRecord record);

    /// <inheritdoc cref="EtcdProcess.StopAsync"/>
    Task StopAsync();

    /// <summary>Rotates the log and keeps disk space in reserve. Call it about once a second.</summary>
    void Maintain(StoreRecord record);

    /// <summary>Reads the data of the member, which must be stopped.</summary>
    /// <exception cref="Registry.Store.RegistryStoreException">The data is damaged.</exception>
    Task<BackupFile> ReadAsync(StoreRecord record, CancellationToken cancel);

    /// <summary>A channel to any member, with this manager's certificate.</summary>
    IEtcdChannel Connect(Uri member);
}
