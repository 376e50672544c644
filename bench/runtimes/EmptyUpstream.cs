using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.Bench.Runtimes;

/// <summary>
/// Answers every query in a container with NXDOMAIN. Docker forwards the name of a removed service, and stays silent if no upstream
/// server answers.
/// </summary>
internal sealed class EmptyUpstream : IDisposable
{
    public const string Address = "127.0.0.1";
    private readonly UdpClient _socket;

    public EmptyUpstream(DockerHost host, string container)
    {
        using var netns = NetworkNamespace.Open(host.Sandbox(container));
        _socket = netns.Run(() => new UdpClient(new IPEndPoint(IPAddress.Parse(Address), 53)));
        _ = AnswerAsync();
    }

    public void Dispose() => _socket.Dispose();

    private async Task AnswerAsync()
    {
        while (true)
        {
            var query = await _socket.ReceiveAsync();
            // The flags of a response with recursion and NXDOMAIN.
            (query.Buffer[2], query.Buffer[3]) = (0x81, 0x83);
            await _socket.SendAsync(query.Buffer, query.RemoteEndPoint);
        }
    }
}
