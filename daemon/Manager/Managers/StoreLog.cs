namespace OverlayNet.Daemon.Managers;

/// <summary>The log messages of <see cref="ManagerStore"/> and its parts.</summary>
internal static partial class StoreLog
{
    [LoggerMessage(1, LogLevel.Information,
        "cluster database: connected to etcd, cluster {ClusterId}, cluster state generation {Incarnation}")]
    public static partial void Open(ILogger logger, string clusterId, long incarnation);

    [LoggerMessage(2, LogLevel.Warning, "cluster database: cannot be opened yet, retrying: {Reason}")]
    public static partial void NotOpen(ILogger logger, string reason);

    [LoggerMessage(3, LogLevel.Warning,
        "cluster database: etcd has no majority; reading possibly stale data from the local member: {Reason}")]
    public static partial void Stale(ILogger logger, string reason);

    [LoggerMessage(4, LogLevel.Information, "cluster database: this manager's etcd member was promoted from learner to voting member")]
    public static partial void Promoted(ILogger logger);

    [LoggerMessage(5, LogLevel.Warning, "cluster database: rebuilding this manager's store from the other managers")]
    public static partial void Rebuilding(ILogger logger);

    [LoggerMessage(6, LogLevel.Information, "cluster database: {Step}")]
    public static partial void Step(ILogger logger, string step);

    [LoggerMessage(7, LogLevel.Warning, "cluster database: etcd exited ({Words}); restarting it")]
    public static partial void Restarting(ILogger logger, string words);

    [LoggerMessage(8, LogLevel.Warning, "cluster database: {Duty} failed or was postponed: {Reason}")]
    public static partial void PutOff(ILogger logger, string duty, string reason);

    [LoggerMessage(9, LogLevel.Warning, "cluster database: removed etcd member {Name} at {Peer}: {Why}")]
    public static partial void MemberRemoved(ILogger logger, string name, string peer, string why);
}
