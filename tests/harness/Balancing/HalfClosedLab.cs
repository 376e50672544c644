using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;

namespace OverlayNet.TestHarness.Balancing;

/// <summary>A connection in each address family through the service 'web' to its backend 'web1', with both ends in this process.</summary>
public sealed class HalfClosedLab : IDisposable
{
    private static readonly string[] BothFamilies = ["10.65.0.200:80", "[fd00:65::200]:80"];
    private readonly ServiceCluster _lab = new();
    private readonly List<(Socket Client, Socket Server)> _pairs = [];

    public ClusterNode Manager => _lab.One;

    public void Dispose()
    {
        _pairs.ForEach(pair => pair.Server.Dispose());
        _lab.Dispose();
    }

    public static void CloseHalf(Socket closing, Socket other)
    {
        closing.Shutdown(SocketShutdown.Send);
        Assert.Equal(0, other.Receive(new byte[1]));
    }

    public List<(Socket Client, Socket Server)> Connect(string balancer, int drainSeconds)
    {
        _lab.Do($"service create --network app --vip 10.65.0.200 --vip6 fd00:65::200 --balancer {balancer} --drain {drainSeconds} " +
            "--port 80 --health none web");
        using var backend = NamedNamespaces.OpenPinned(_lab.Cluster.Attach("web1", _lab.One, "app", "web").Netns);
        using var listener = backend.Run(() => new Socket(SocketType.Stream, ProtocolType.Tcp));
        listener.Bind(new IPEndPoint(IPAddress.IPv6Any, 80));
        listener.Listen();
        var client = _lab.Cluster.Attach("client", _lab.Two, "app");
        _pairs.AddRange(BothFamilies.Select(web => (_lab.Open(client.Netns, web, timeoutMs: 20_000), listener.Accept())));
        _pairs.ForEach(pair => pair.Server.ReceiveTimeout = 5000);
        return _pairs;
    }

    public void SurvivesUpdate(string balancer, string update)
    {
        Connect(balancer, drainSeconds: 0).ForEach(pair => CloseHalf(pair.Client, pair.Server));

        _lab.Do($"service update {update} web");
        // It returns when both nodes have applied a later revision.
        _lab.Cluster.Attach("later", _lab.Two, "app");

        // More than a window, so that the client's acknowledgements have to arrive too.
        var answer = new byte[1 << 20];
        Assert.All(_pairs, pair =>
        {
            _ = pair.Server.SendAsync(answer);
            var (buffer, received) = (new byte[answer.Length], 0);
            while (received < answer.Length && pair.Client.Receive(buffer) is > 0 and var length)
                received += length;
            Assert.Equal(answer.Length, received);
        });
    }
}
