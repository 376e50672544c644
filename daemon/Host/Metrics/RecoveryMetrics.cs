using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Metrics;

/// <summary>The metrics that warn of a cluster's slow failures: certificates, backups and a manager's store.</summary>
internal static class RecoveryMetrics
{
    /// <param name="manager">Null on a worker.</param>
    public static void Write(Exposition page, NodeIdentity identity, ManagerPart? manager)
    {
        page.Gauge("overlaynet_certificate_expiry_timestamp_seconds",
            "When this node's certificate expires, in seconds since the Unix epoch", Seconds(identity.Certificate.NotAfter));
        page.Gauge("overlaynet_certificate_lifetime_seconds", "Validity period of this node's certificate, in seconds",
            CertificateAuthority.LifeOf(identity.Certificate).TotalSeconds);
        page.Gauge("overlaynet_manager_store_up", "1 if this manager's own store works; absent on workers",
            manager is null ? [] : [new Sample(manager.StoreProblem is null ? 1 : 0)]);
        page.Gauge("overlaynet_backup_last_success_timestamp_seconds",
            "Time of the newest backup in this manager's backup directory, in seconds since the Unix epoch; 0 if there is none",
            manager is null ? [] : [new Sample(manager.Backups.Newest is { } newest ? Seconds(newest.TakenAt) : 0)]);
        page.Gauge("overlaynet_backup_interval_seconds", "This manager's backup.interval, in seconds; 0 if scheduled backups are off",
            manager is null ? [] : [new Sample(manager.Backups.Interval.TotalSeconds)]);
    }

    private static long Seconds(DateTimeOffset time) => time.ToUnixTimeSeconds();
}
