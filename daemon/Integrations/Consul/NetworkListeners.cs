using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>On a connection that <see cref="NetworkListeners"/> has accepted.</summary>
internal sealed record NetworkFeature(string NetworkId);

/// <summary>
/// A transport that gives one web server the connections from sockets in many networks' namespaces, which come and go while it runs.
/// Networks are opened and closed from one thread at a time.
/// </summary>
internal sealed class NetworkListeners(ILogger logger) : IConnectionListenerFactory, IConnectionListener
{
    // So that one container cannot use up the daemon's descriptors. Prometheus has a connection for each service.
    private const int MaxConnectionsPerClient = 1024;
    private static readonly TimeSpan AcceptBackOff = TimeSpan.FromMilliseconds(100);

    private readonly SocketConnectionContextFactory _connections = new(new SocketConnectionFactoryOptions(), logger);
    private readonly Channel<ConnectionContext> _accepted = Channel.CreateUnbounded<ConnectionContext>();
    private readonly Dictionary<string, (string Identity, CancellationTokenSource Closing)> _open = [];

    /// <summary>Only a name for the server's log.</summary>
    public EndPoint EndPoint { get; } = new IPEndPoint(IPAddress.Any, Contracts.Catalog.ContainerPort);

    /// <summary>Listens in a network's namespace, unless that is done already.</summary>
    /// <exception cref="SocketException">None of the network's sockets is open.</exception>
    public void Open(string networkId, NetworkNamespace netns, IEnumerable<IPEndPoint> addresses)
    {
        if (_open.TryGetValue(networkId, out var known) && known.Identity == netns.Identity)
            return;
        Close(networkId);
        var closing = new CancellationTokenSource();
        _open[networkId] = (netns.Identity, closing);
        try
        {
            foreach (var listener in addresses.Select(address => netns.Run(() => Listen(address))))
                Supervisor.Begin("consul container api", networkId, () => AcceptAsync(listener, new(networkId), closing.Token));
        }
        catch
        {
            Close(networkId);
            throw;
        }
    }

    public void CloseExcept(IEnumerable<string> networkIds) => _open.Keys.Except(networkIds).ToList().ForEach(Close);

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) => new(this);

    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
        await _accepted.Reader.WaitToReadAsync(cancellationToken) && _accepted.Reader.TryRead(out var connection) ? connection : null;

    public ValueTask UnbindAsync(CancellationToken cancellationToken = default)
    {
        _accepted.Writer.TryComplete();
        return ValueTask.CompletedTask;
    }

    public ValueTask DisposeAsync()
    {
        CloseExcept([]);
        _connections.Dispose();
        return ValueTask.CompletedTask;
    }

    private static Socket Listen(IPEndPoint address)
    {
        using var handle = DnsSockets.OpenTcp(address, freeBind: true);
        var socket = new Socket(new SafeSocketHandle(handle.DangerousGetHandle(), ownsHandle: true));
        handle.SetHandleAsInvalid();
        return socket;
    }

    private void Close(string networkId)
    {
        if (!_open.Remove(networkId, out var network))
            return;
        network.Closing.Cancel();
        network.Closing.Dispose();
    }

    private async Task AcceptAsync(Socket listener, NetworkFeature network, CancellationToken closing)
    {
        // Every socket keeps its namespace alive, so the connections end with the listener.
        using var closed = closing.Register(listener.Dispose);
        var counts = new ConcurrentDictionary<IPAddress, int>();
        while (!closing.IsCancellationRequested)
        {
            Socket socket;
            try
            {
                socket = await listener.AcceptAsync(closing);
            }
            catch (Exception e) when (e is SocketException or ObjectDisposedException or OperationCanceledException)
            {
                await Task.Delay(AcceptBackOff, CancellationToken.None);
                continue;
            }
            var client = ((IPEndPoint)socket.RemoteEndPoint!).Address;
            if (counts.GetValueOrDefault(client) >= MaxConnectionsPerClient)
            {
                socket.Dispose();
                continue;
            }
            counts.AddOrUpdate(client, 1, (_, count) => count + 1);
            var connection = _connections.Create(socket);
            connection.Features.Set(network);
            var abort = closing.Register(connection.Abort);
            connection.ConnectionClosed.Register(() =>
            {
                abort.Unregister();
                if (counts.AddOrUpdate(client, 0, (_, count) => count - 1) == 0)
                    counts.TryRemove(KeyValuePair.Create(client, 0));
            });
            if (!_accepted.Writer.TryWrite(connection))
                await connection.DisposeAsync();
        }
    }
}
