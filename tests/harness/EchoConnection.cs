using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;

namespace OverlayNet.TestHarness;

/// <summary>An open TCP connection from a namespace to a server that echoes what it receives.</summary>
public sealed class EchoConnection : IDisposable
{
    private const int TimeoutMilliseconds = 15_000;
    private readonly Socket _socket;

    private EchoConnection(Socket socket) => _socket = socket;

    /// <summary>Waits until the server accepts a connection.</summary>
    /// <param name="source">The local address; null: the kernel chooses.</param>
    public static EchoConnection Open(string netns, string address, int port, string? source = null)
    {
        var server = new IPEndPoint(IPAddress.Parse(address), port);
        using var space = NetworkNamespace.Open($"/run/netns/{netns}");
        EchoConnection? connection = null;
        Wait.Until($"{server} accepts a connection", () =>
        {
            var socket = space.Run(() => new Socket(server.AddressFamily, SocketType.Stream, ProtocolType.Tcp));
            socket.SendTimeout = socket.ReceiveTimeout = TimeoutMilliseconds;
            try
            {
                if (source is not null)
                    socket.Bind(new IPEndPoint(IPAddress.Parse(source), 0));
                socket.Connect(server);
                connection = new EchoConnection(socket);
            }
            catch (SocketException)
            {
                socket.Dispose();
            }
            return connection is not null;
        });
        connection!.AssertAlive();
        return connection;
    }

    public void AssertAlive()
    {
        _socket.Send("x"u8);
        if (_socket.Receive(new byte[1]) != 1)
            throw new IOException("the server has closed the connection");
    }

    public void Dispose() => _socket.Dispose();
}
