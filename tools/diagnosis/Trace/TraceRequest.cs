using System.Net;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Trace;

/// <summary>The request with which a trace tells a server that works from one that only accepts connections.</summary>
internal static class TraceRequest
{
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);
    private const int Http = 80, HttpAlternate = 8080;

    /// <summary>Nothing is sent to a port whose protocol is not known. Pure.</summary>
    /// <param name="given">The value of <c>--send</c>.</param>
    /// <returns>Null: only connect.</returns>
    public static byte[]? For(string? given, Service? service, ProbePacket probe)
    {
        if (given is not null)
            return given.Length == 0 ? null : Encoding.UTF8.GetBytes(string.Join('\\', given.Split(@"\\")
                .Select(part => part.Replace(@"\r", "\r", StringComparison.Ordinal).Replace(@"\n", "\n", StringComparison.Ordinal))));
        var ports = service?.Ports.Where(known => known.Protocol == PortProtocol.Tcp).ToList() ?? [];
        var port = ports.Find(known => known.Port == probe.Port);
        var isChecked = port is not null && service!.Health is { Kind: CheckKind.Http } check
            && port.Target == (check.Port != 0 ? check.Port : ports[0].Target);
        return probe.Protocol == ProbeProtocol.Tcp && (probe.Port is Http or HttpAlternate || port?.Name == "http" || isChecked)
            ? [.. "HEAD / HTTP/1.0\r\nUser-Agent: overlaynet-trace\r\n\r\n"u8]
            : null;
    }

    /// <summary>Whether a server accepts the connection, and then neither sends a byte nor closes it.</summary>
    public static bool IsIgnored(NetworkNamespace netns, IPEndPoint server, byte[] request, int sourcePort = 0)
    {
        using var socket = NamespaceSocket.Open(netns, server.AddressFamily, tcp: true);
        if (sourcePort != 0)
            socket.Bind(new IPEndPoint(NamespaceSocket.AnyLike(server.Address), sourcePort));
        socket.SendTimeout = (int)Timeout.TotalMilliseconds;
        return BoundedConnect.To(socket, server, Timeout) is null && socket.Send(request, SocketFlags.None, out _) > 0
            && !socket.Poll(Timeout, SelectMode.SelectRead);
    }
}
