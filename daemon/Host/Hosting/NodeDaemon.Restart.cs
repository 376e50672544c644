namespace OverlayNet.Daemon.Hosting;

internal sealed partial class NodeDaemon
{
    /// <summary>Before the end, when a successor follows at once: it takes over the floating VIPs held here, as after a kill.</summary>
    public void LeaveVips() => _member?.Agent.ReleaseVips(keepLeases: true);
}
