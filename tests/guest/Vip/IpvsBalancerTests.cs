using System.Net;
using System.Net.Sockets;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Balancers.Ipvs;

namespace OverlayNet.GuestTests.Vip;

/// <summary>The ipvs writer with traffic: two nodes, clients and tasks on both.</summary>
public sealed class IpvsBalancerTests : IDisposable
{
    private readonly Lab _lab = new(2);
    private readonly LabNetwork _network;
    private readonly IpvsBalancer[] _balancers = [new(TimeProvider.System), new(TimeProvider.System)];
    private readonly List<IDisposable> _servers = [];
    private readonly LabTask _client, _local, _remote;

    public IpvsBalancerTests()
    {
        _network = _lab.Network(42);
        _client = _network.Task(1, 10);
        _local = _network.Task(1, 11);
        _remote = _network.Task(2, 12);
    }

    private IPAddress Vip => _network.Address(100);
    private IPAddress Vip6 => _network.Address6(100);

    public void Dispose()
    {
        _servers.ForEach(server => server.Dispose());
        _lab.Dispose();
    }

    [Fact]
    public void Tcp_reaches_servers_bound_to_their_own_address_on_both_nodes_at_another_port()
    {
        foreach (var task in (LabTask[])[_local, _remote])
        {
            _servers.Add(Traffic.TcpServer(task, task.Address, 8080));
            _servers.Add(Traffic.TcpServer(task, task.Address6, 8080));
        }
        Apply(Web(_local.Server(), _remote.Server()));
        foreach (var (vip, source) in ((IPAddress, IPAddress)[])[(Vip, _client.Address), (Vip6, _client.Address6)])
        {
            var answers = Enumerable.Range(0, 10).Select(_ => Traffic.Ask(_client, vip, 80)).ToList();
            Assert.Equal(5, answers.Count(answer => answer == $"{_local.Id} {source}"));
            Assert.Equal(5, answers.Count(answer => answer == $"{_remote.Id} {source}"));
        }
    }

    [Fact]
    public void A_task_may_call_the_service_it_is_part_of()
    {
        foreach (var task in (LabTask[])[_local, _remote])
        {
            _servers.Add(Traffic.TcpServer(task, task.Address, 8080));
            _servers.Add(Traffic.TcpServer(task, task.Address6, 8080));
        }
        Apply(Web(_local.Server(), _remote.Server()));
        foreach (var vip in (IPAddress[])[Vip, Vip6])
        {
            var answers = Enumerable.Range(0, 10).Select(_ => Traffic.Ask(_local, vip, 80).Split(' ')[0]).ToList();
            Assert.Equal(5, answers.Count(answer => answer == _local.Id));
            Assert.Equal(5, answers.Count(answer => answer == _remote.Id));
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Udp_servers_on_the_wildcard_answer_from_the_vip(bool connected)
    {
        foreach (var task in (LabTask[])[_local, _remote])
        {
            _servers.Add(Traffic.UdpServer(task, IPAddress.Any, 5353));
            _servers.Add(Traffic.UdpServer(task, IPAddress.IPv6Any, 5353));
        }
        Apply(Dns(_local.Server(), _remote.Server()));
        foreach (var from in (LabTask[])[_client, _local])
        {
            foreach (var vip in (IPAddress[])[Vip, Vip6])
            {
                var answers = Enumerable.Range(0, 6).Select(_ => Traffic.AskUdp(from, vip, 53, connected)).ToList();
                Assert.All(answers, answer => Assert.Equal(new IPEndPoint(vip, 53), answer.From));
                Assert.Equal([_local.Id, _remote.Id], answers.Select(answer => answer.Answer.Split(' ')[0]).Distinct().Order());
            }
        }
    }

    [Fact]
    public void Datagrams_larger_than_the_mtu_arrive_whole()
    {
        _servers.Add(Traffic.UdpServer(_remote, IPAddress.Any, 5353));
        _servers.Add(Traffic.UdpServer(_remote, IPAddress.IPv6Any, 5353));
        Apply(Dns(_remote.Server()));
        foreach (var vip in (IPAddress[])[Vip, Vip6])
            Assert.EndsWith(" 8000", Traffic.AskUdp(_client, vip, 53, connected: true, octets: 8000).Answer);
    }

    [Fact]
    public void A_service_without_ports_takes_every_port()
    {
        _servers.Add(Traffic.TcpServer(_local, _local.Address, 7001));
        _servers.Add(Traffic.TcpServer(_remote, _remote.Address, 7001));
        _servers.Add(Traffic.UdpServer(_remote, IPAddress.IPv6Any, 7002));
        _servers.Add(Traffic.UdpServer(_local, IPAddress.IPv6Any, 7002));
        Apply(new VipService { Id = "all", Name = "all", Addresses = [Vip, Vip6], RealServers = [_local.Server(), _remote.Server()] });
        foreach (var from in (LabTask[])[_client, _local])
        {
            Assert.Equal([_local.Id, _remote.Id],
                Enumerable.Range(0, 4).Select(_ => Traffic.Ask(from, Vip, 7001).Split(' ')[0]).Distinct().Order());
            Assert.Equal([_local.Id, _remote.Id],
                Enumerable.Range(0, 4).Select(_ => Traffic.AskUdp(from, Vip6, 7002, true).Answer.Split(' ')[0]).Distinct().Order());
        }
    }

    [Fact]
    public void The_vip_answers_ping_and_refuses_at_once_what_it_does_not_serve()
    {
        Apply(Web());
        foreach (var vip in (IPAddress[])[Vip, Vip6])
        {
            _client.Netns.Run("busybox", vip.AddressFamily == AddressFamily.InterNetwork ? "ping" : "ping6", "-c", "1", "-W", "5",
                vip.ToString());
            Assert.Equal(SocketError.ConnectionRefused,
                Assert.ThrowsAny<SocketException>(() => Traffic.Ask(_client, vip, 80)).SocketErrorCode);
            Assert.Equal(SocketError.ConnectionRefused,
                Assert.ThrowsAny<SocketException>(() => Traffic.Ask(_client, vip, 81)).SocketErrorCode);
        }
    }

    private static VipService Named(string id, IReadOnlyList<IPAddress> addresses, VipPort port, RealServer[] servers) =>
        new() { Id = id, Name = id, Addresses = addresses, Ports = [port], RealServers = servers };

    private VipService Web(params RealServer[] servers) => Named("web", [Vip, Vip6], new VipPort(VipPort.Tcp, 80, 8080), servers);

    private VipService Dns(params RealServer[] servers) => Named("dns", [Vip, Vip6], new VipPort(VipPort.Udp, 53, 5353), servers);

    private void Apply(params VipService[] services)
    {
        for (var node = 1; node <= _balancers.Length; node++)
        {
            var report = _balancers[node - 1].Apply(new VipConfig { Networks = [_network.Config(node, services)] });
            Assert.Empty(report.Errors);
        }
    }
}
