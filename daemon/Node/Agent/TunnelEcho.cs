using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Agent;

/// <summary>Pings other nodes inside the WireGuard tunnel. Their kernels answer.</summary>
internal sealed class TunnelEcho(string netnsName, TimeProvider time)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);
    private static readonly Backoff Poll = new(TimeSpan.FromMilliseconds(1), TimeSpan.FromMilliseconds(50));

    /// <param name="addresses">At least one, all of one family.</param>
    /// <returns>Those that answered one request within a second.</returns>
    /// <exception cref="KernelException">This node has no tunnel.</exception>
    public async Task<IReadOnlyCollection<IPAddress>> AnsweringAsync(IReadOnlyList<IPAddress> addresses)
    {
        using var netns = NamedNamespaces.OpenPinned(netnsName);
        var source = addresses[0].AddressFamily == AddressFamily.InterNetwork ? IPAddress.Any : IPAddress.IPv6Any;
        using var socket = netns.Run(() => new EchoSocket(source, (ushort)Random.Shared.Next()));
        foreach (var (sequence, address) in addresses.Index())
            socket.Send(address, (ushort)sequence);
        var (answered, begun) = (new HashSet<IPAddress>(), time.GetTimestamp());
        for (var pause = Poll.Min; answered.Count < addresses.Count && time.GetElapsedTime(begun) < Timeout; pause = Poll.After(pause))
        {
            await Task.Delay(pause, time);
            answered.UnionWith(socket.ReadReplies().Where(sequence => sequence < addresses.Count).Select(sequence => addresses[sequence]));
        }
        return answered;
    }
}
