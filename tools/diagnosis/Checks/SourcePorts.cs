using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>A followed probe has a source port of its own, so it works even where a container's programs get none.</summary>
internal static class SourcePorts
{
    private const string PortRange = "net/ipv4/ip_local_port_range";

    /// <exception cref="KernelException">The container has ended.</exception>
    public static Diagnosed? Exhausted(NodeView node, Endpoint from, ProbePacket probe)
    {
        if (probe.Protocol == ProbeProtocol.Icmp)
            return null;
        var place = ProbeNamespace.Of(node, new(EndpointId: from.Id))!;
        using var client = place.Open();
        using var socket = NamespaceSocket.Open(client, probe.Destination.AddressFamily, probe.Protocol == ProbeProtocol.Tcp);
        try
        {
            socket.Bind(new IPEndPoint(NamespaceSocket.AnyLike(probe.Destination), 0));
            return null;
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            // TCP may still share a port between connections to different destinations.
            if (probe.Protocol == ProbeProtocol.Tcp
                && Attempt.Connect(client, null, probe.Destination, probe.Port) != SocketError.AddressNotAvailable)
                return null;
        }
        return DoctorChecks.ClientPorts.Diagnose(from.Name,
            $"the container has used up its ephemeral ports, so it cannot connect to {new IPEndPoint(probe.Destination, probe.Port)}",
            $"ip_local_port_range is {client.Run(() => Sysctl.Read(PortRange))?.Replace('\t', '-')}",
            $"find the program with '{place.Enter}ss -antup', or widen that range");
    }
}
