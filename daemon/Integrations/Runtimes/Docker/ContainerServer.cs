using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>What is known about the server in a container.</summary>
/// <param name="HasPorts">One of its services lists a port.</param>
/// <param name="IsListening">Reads its sockets.</param>
internal sealed record ContainerServer(bool HasPorts, Func<bool> IsListening)
{
    /// <returns>Null: it has no endpoint.</returns>
    public static ContainerServer? Of(Snapshot snapshot, IReadOnlyList<Endpoint> endpoints) => endpoints.Count == 0 ? null : new(
        endpoints.SelectMany(endpoint => endpoint.Served()).Any(id => snapshot.Services.GetValueOrDefault(id)?.Ports.Count > 0),
        () => endpoints.Select(endpoint => endpoint.Netns).FirstOrDefault(path => path.Length > 0) is { } path && Listens(path));

    private static bool Listens(string path)
    {
        const int minEphemeralPort = 32768;
        try
        {
            using var netns = NetworkNamespace.Open(path);
            // Docker's resolver listens on a loopback address, and a UDP client's socket looks like a server's.
            return SocketTable.Tcp(netns).Concat(SocketTable.Udp(netns).Where(socket => socket.Port < minEphemeralPort))
                .Any(socket => !IPAddress.IsLoopback(socket.Address));
        }
        catch (Exception e) when (e is KernelException or IOException)
        {
            // The container has ended.
            return false;
        }
    }
}
