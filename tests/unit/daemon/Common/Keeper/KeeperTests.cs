using System.Net;
using Microsoft.Win32.SafeHandles;
using OverlayNet.Daemon.Keeper;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.UnitTests.Daemon.Keeper;

public class KeeperTests
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task A_successor_gets_the_same_socket()
    {
        var path = Path.Combine(Path.GetTempPath(), $"on-keeper-{Guid.NewGuid():N}.sock");
        var keeper = Task.Factory.StartNew(
            () => KeeperProcess.Run(path), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        // Until it listens: the client starts a process of its own where nobody does.
        Assert.True(SpinWait.SpinUntil(() => Listens(path), Timeout));
        var socket = new System.Net.Sockets.Socket(System.Net.Sockets.AddressFamily.InterNetwork, System.Net.Sockets.SocketType.Dgram,
            System.Net.Sockets.ProtocolType.Udp);
        socket.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        var port = ((IPEndPoint)socket.LocalEndPoint!).Port;
        using (var first = KeeperClient.Start(path))
        {
            Assert.Empty(first.Inherited);
            using var handle = new SafeFileHandle(socket.Handle, ownsHandle: false);
            first.Put("dns/a", handle);
            first.Put("dns/b", handle);
            first.Drop("dns/b");
        }
        socket.Dispose();

        using (var later = DescriptorChannel.TryConnect(path)!)
        {
            later.Send("format");
            later.Send("list");
            Assert.Equal("format 1", later.Receive()?.Text);
        }

        using (var second = KeeperClient.Start(path))
        {
            var (name, handle) = Assert.Single(second.Inherited);
            Assert.Equal("dns/a", name);
            using (handle)
            using (var inherited = new System.Net.Sockets.Socket(
                new System.Net.Sockets.SafeSocketHandle(handle.DangerousGetHandle(), ownsHandle: false)))
                Assert.Equal(port, ((IPEndPoint)inherited.LocalEndPoint!).Port);
            second.Quit();
        }
        Assert.Equal(0, await keeper.WaitAsync(Timeout));
    }

    [Fact]
    public async Task A_keeper_that_dies_is_replaced_by_one_that_holds_everything()
    {
        var path = Path.Combine(Path.GetTempPath(), $"on-keeper-{Guid.NewGuid():N}.sock");
        var listener = DescriptorChannel.Listen(path);
        var dying = Task.Factory.StartNew(() => DieAtFirstDrop(listener), CancellationToken.None, TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
        var (next, replaced) = (Task.FromResult(1), new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        void Hear(LoopFailure failure)
        {
            if (failure.Loop == "keeper")
                replaced.TrySetResult();
        }
        Supervisor.Failed += Hear;
        using var socket = new System.Net.Sockets.Socket(System.Net.Sockets.AddressFamily.InterNetwork, System.Net.Sockets.SocketType.Dgram,
            System.Net.Sockets.ProtocolType.Udp);
        using (var first = KeeperClient.Start(path, at => next = Task.Factory.StartNew(
            () => KeeperProcess.Run(at), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default)))
        {
            using var handle = new SafeFileHandle(socket.Handle, ownsHandle: false);
            first.Put("dns/a", handle);
            first.Put("dns/b", handle);
            first.Drop("dns/b");
            await dying.WaitAsync(Timeout);
            // Also what comes while there is none.
            first.Put("dns/c", handle);
            await replaced.Task.WaitAsync(Timeout);
        }
        Supervisor.Failed -= Hear;

        using (var second = KeeperClient.Start(path))
        {
            Assert.Equal(["dns/a", "dns/c"], second.Inherited.Keys.Order());
            foreach (var inherited in second.Inherited.Values)
                inherited.Dispose();
            second.Quit();
        }
        Assert.Equal(0, await next.WaitAsync(Timeout));
    }

    private static void DieAtFirstDrop(DescriptorChannel listener)
    {
        using var peer = listener.Accept();
        while (peer.Receive() is var (text, descriptor) && !text.StartsWith("drop ", StringComparison.Ordinal))
        {
            descriptor?.Dispose();
            if (text == "list")
                peer.Send("end");
        }
        listener.Dispose();
    }

    private static bool Listens(string path)
    {
        using var channel = DescriptorChannel.TryConnect(path);
        return channel is not null;
    }
}
