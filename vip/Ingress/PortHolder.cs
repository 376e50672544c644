using OverlayNet.Kernel;

namespace OverlayNet.Vip.Ingress;

/// <summary>A process whose socket is bound to a port of this host.</summary>
/// <param name="Process">Null when the socket belongs to no process that we may see.</param>
public sealed record PortHolder(byte Protocol, ushort Port, int? Process, string? Command)
{
    /// <summary>Docker holds the ports of <c>docker run -p</c> in a proxy, or in its daemon if the proxy is turned off.</summary>
    private bool IsDocker => Command is "docker-proxy" or "dockerd" or "rootlesskit";

    public override string ToString() => $"{(Protocol == VipPort.Tcp ? "tcp" : "udp")} port {Port} is held " +
        $"by {(Process is null ? "a kernel socket or a process in another container" : $"{Command} (pid {Process})")}"
        + (IsDocker ? " for a container that publishes it with docker -p" : "");

    /// <summary>Reads the descriptors of all processes, which is slow on a busy host.</summary>
    internal static PortHolder Of(Listener listener)
    {
        var process = SocketTable.ProcessOf(listener.Inode);
        return new PortHolder(listener.Protocol, listener.Port, process?.Pid, process?.Name);
    }
}
