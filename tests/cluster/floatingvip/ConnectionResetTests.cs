using System.Net.Sockets;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>A holder that gives up a floating VIP resets its connections, so that a client that only waits does not hang.</summary>
public sealed class ConnectionResetTests : IDisposable
{
    private static readonly string[] Forwarded = [$"{VipBed.Vip4}:80", $"[{VipBed.Vip6}]:80"];
    private static readonly string[] OnHost = [$"{VipBed.Vip4}:90", $"[{VipBed.Vip6}]:90"];
    private readonly ServiceCluster _lab = new();

    private string Outside => _lab.Cluster.Outside;

    public void Dispose() => _lab.Dispose();

    [Theory]
    [InlineData("fenced", "vip move front node2")]
    [InlineData("fenced", "node drain node1")]
    [InlineData("vrrp", "vip update --priority node1=50 --priority node2=100 front")]
    public void Silent_clients_and_their_servers_are_reset_at_a_planned_move(string mode, string move)
    {
        var backend = Create(mode);
        using var program = ServeOnHost(_lab.One, "90");
        var sockets = Forwarded.Concat(OnHost).Select(to => _lab.Open(Outside, to)).ToList();
        Assert.All(sockets, socket => Assert.NotEqual("", Ask(socket)[0]));
        var unrelated = _lab.Open(Outside, $"{_lab.One.Address}:90");

        _lab.Do(move);

        Assert.All(sockets, AssertIsReset);
        Assert.Empty(Commands.In(backend.Netns, "ss", "-Htn", "state", "established").Succeeded().Text);
        Assert.Equal("node1", Ask(unrelated)[0]);
    }

    [Fact]
    public void Silent_clients_of_external_backends_are_reset()
    {
        using var server = ServeOnHost(Outside, "web1", "81");
        _lab.Do($"service create --network app --port 80 --backend {Cluster.OutsideAddress}:81 --backend [2001:db8:51::1]:81 web");
        Float("fenced");
        var sockets = Forwarded.Select(to => _lab.Open(Outside, to)).ToList();
        Assert.All(sockets, socket => Assert.Equal("web1", Ask(socket)[0]));

        _lab.Do("vip move front node2");

        Assert.All(sockets, AssertIsReset);
    }

    [Fact]
    public async Task A_client_that_reconnects_at_once_reaches_the_next_holder()
    {
        Create("fenced");
        var first = _lab.Open(Outside, Forwarded[0]);
        first.ReceiveTimeout = 0;
        var again = Task.Factory.StartNew(() =>
        {
            Assert.Throws<SocketException>(() => first.Receive(new byte[1]));
            return _lab.Open(Outside, Forwarded[0], timeoutMs: 30_000);
        }, TaskCreationOptions.LongRunning);

        _lab.Do("vip move front node2");

        Assert.Equal("web1", Ask(await again.WaitAsync(TimeSpan.FromSeconds(60)))[0]);
    }

    [Fact]
    public void A_holder_that_has_lost_its_lease_sends_no_reset()
    {
        Create("fenced");
        var socket = _lab.Open(Outside, Forwarded[0]);
        Assert.Equal("web1", Ask(socket)[0]);

        Commands.Run("kill", "-STOP", Cluster.Number(_lab.One.Pid)).Succeeded();
        Wait.Until("the address has expired", () => !VipBed.Has(_lab.One));
        Commands.Run("kill", "-CONT", Cluster.Number(_lab.One.Pid)).Succeeded();

        Wait.Until("it has noticed", () => _lab.One.Log.Contains("Active -> Backup: the lease expired", StringComparison.Ordinal));
        Assert.False(socket.Poll(TimeSpan.FromMilliseconds(500), SelectMode.SelectRead));
    }

    private static void AssertIsReset(Socket socket) =>
        Assert.Equal(SocketError.ConnectionReset, Assert.Throws<SocketException>(() => socket.Receive(new byte[1])).SocketErrorCode);

    private Container Create(string mode)
    {
        _lab.Do("service create --network app --keep-client-address --port 80 web");
        var backend = _lab.Backend("web1", _lab.Two, "web");
        Float(mode);
        return backend;
    }

    private void Float(string mode)
    {
        _lab.Do($"vip create --mode {mode} --address {VipBed.Vip4}/24 --address {VipBed.Vip6}/64 --interface eth0 --vrid 65 " +
            "--advert 300 --priority node1=150 --priority node2=100 --service web --port 80 front");
        Wait.Until("node1 holds it", () => VipBed.Has(_lab.One) && VipBed.Has(_lab.One, VipBed.Vip6) && !VipBed.Has(_lab.Two));
        Array.ForEach(Forwarded, to => _lab.Reaches(Outside, to, "web1"));
    }
}
