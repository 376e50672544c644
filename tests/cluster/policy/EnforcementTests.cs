using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.PolicyCluster;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Policy;

/// <summary>What an enforced policy lets through, by real traffic.</summary>
public sealed class EnforcementTests : IDisposable
{
    // Sends one datagram from any source address, with a TTL that the address filter takes for a routed packet's.
    private const string Forge = """
        import socket, sys
        s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        s.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        s.setsockopt(socket.SOL_IP, socket.IP_TTL, 63)
        s.bind((sys.argv[1], 0))
        s.sendto(sys.argv[3].encode().ljust(int(sys.argv[4])), (sys.argv[2], 5432))
        """;

    private const string Print = """
        import socket
        s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        s.bind(('::', 5432))
        print('listening', flush=True)
        while True: print(s.recv(9000).decode().strip(), flush=True)
        """;

    private readonly ServiceCluster _lab = new("tunnel.userspace: true");

    public void Dispose() => _lab.Dispose();

    [Theory]
    [InlineData("ebpf", "")]
    [InlineData("nft", "--encrypted ")]
    public void Only_allowed_clients_connect_also_without_daemons(string balancer, string network) =>
        PolicyConformance.OnlyAllowedClientsReachTheDatabase(_lab, balancer, network);

    [Fact]
    public void One_rule_lets_the_proxy_reach_every_service_and_published_ports_need_none()
    {
        _lab.Do("service create --network app --port 8080:80 --port 8080:80/udp proxy");
        _lab.Do("service create --network app --vip 10.65.0.100 --port 80 web");
        var (proxy, web) = (_lab.Backend("proxy1", _lab.One, "proxy"), _lab.Backend("web1", _lab.Two, "web"));
        _lab.Reaches(proxy.Netns, "10.65.0.100:80", "web1");
        _lab.Reaches(_lab.Cluster.Outside, "192.0.2.2:8080", "proxy1");

        _lab.Do("policy allow --network app proxy any");
        _lab.Do("policy mode --network app --ingress enforce");

        Assert.Equal((Answered, Refused), (_lab.Try(proxy.Netns, "10.65.0.100:80"), _lab.Try(web.Netns, $"{proxy.Address}:80")));
        Assert.Equal((0, 1), (Ping(proxy, web.Address!), Ping(web, proxy.Address!)));
        Assert.Equal((0, 1), (Ping(proxy, web.Address6!), Ping(web, proxy.Address6!)));
        Assert.All(["192.0.2.1:8080", "192.0.2.2:8080", "[2001:db8:2::2]:8080"], to =>
            Assert.Equal((Answered, Answered), (_lab.Try(_lab.Cluster.Outside, to), _lab.Try(_lab.Cluster.Outside, to, udp: true))));
        Assert.Equal(Refused, _lab.Try(_lab.One.Netns, "10.65.0.100:80"));
        _lab.Do("policy allow --network app any web:80");
        Assert.Equal(Answered, _lab.Try(_lab.One.Netns, "10.65.0.100:80"));

        _lab.Do("policy mode --network app --ingress open");
        Assert.Equal(Answered, _lab.Try(web.Netns, $"{proxy.Address}:80"));
        Assert.DoesNotContain("policy", Nft(_lab.One, "list tables"), StringComparison.Ordinal);

        static int Ping(Container from, string to) => Commands.AsRootIn(from.Netns, "ping", "-c", "1", "-W", "5", "-s", "3000", to).Code;
    }

    [Fact]
    public void A_container_cannot_borrow_an_identity()
    {
        _lab.Do("policy allow --network app web db:5432/udp");
        _lab.Do("policy mode --network app --ingress enforce db");
        var (db, web, other) = (Attach("db", _lab.Two), Attach("web", _lab.One), Attach("other", _lab.One));
        var server = db.Start("python3", "-c", Print).Says("listening");
        Commands.AsRootIn(web.Netns, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0",
            "net.ipv4.conf.eth0.send_redirects=0").Succeeded();

        Send(other, web.Address!, "forged");
        Send(other, other.Address!, "fragmented", size: 4000);
        foreach (var router in new[] { "10.65.0.1", web.Address! })
        {
            Commands.AsRootIn(other.Netns, "ip", "route", "replace", db.Address!, "via", router).Succeeded();
            Send(other, other.Address!, "routed");
            Send(other, web.Address!, "routed and forged");
        }
        Send(web, web.Address!, "allowed", size: 4000);

        Assert.Equal(["listening", "allowed"], server.Says("allowed").Output.Split('\n', StringSplitOptions.RemoveEmptyEntries));
        _lab.Do("policy allow --network app web/routed db:5432/udp");
        Send(other, other.Address!, "through the router");
        server.Says("through the router");

        void Send(Container from, string source, string text, int size = 0) =>
            Commands.AsRootIn(from.Netns, "python3", "-c", Forge, source, db.Address!, text, Cluster.Number(size)).Succeeded();
    }

    [Fact]
    public void Removing_a_rule_ends_its_connections_and_no_others()
    {
        _lab.Do("policy allow --network app web db:80 db:80/udp db:81");
        _lab.Do("policy allow --network app host db:80");
        _lab.Do("policy mode --network app --ingress enforce");
        var (db, web) = (Serve(Attach("db", _lab.Two), "80 81"), Attach("web", _lab.One));
        var ended = new[]
        {
            _lab.Open(web.Netns, $"{db.Address}:80"), _lab.Open(web.Netns, $"[{db.Address6}]:80"),
            _lab.Open(_lab.One.Netns, $"{db.Address}:80"), _lab.Open(web.Netns, $"{db.Address}:80", udp: true),
        };
        var kept = _lab.Open(web.Netns, $"{db.Address}:81");
        Assert.All(ended.Append(kept), socket => Assert.Equal(Answered, Try(socket)));

        var refusal = _lab.One.TryCli("policy", "rm", "--network", "app", "web", "db:80");
        Assert.Equal(1, refusal.Code);
        Assert.Matches(@"app +web +db:80 .* denied", refusal.Error);
        Assert.Equal(Answered, Try(ended[0]));
        _lab.Do("policy rm --network app --force web db:80 db:80/udp");
        _lab.Do("policy rm --network app --force host db:80");

        Assert.All(ended, socket => Wait.Until("the connection has ended", () => Try(socket) == Refused));
        Assert.Equal(Answered, Try(kept));
        Wait.Until("no reply is expected", () => _lab.Cluster.Nodes.All(node =>
            !Nft(node, "list set bridge overlaynet-policy replies").Contains("elements", StringComparison.Ordinal)));
    }

    [Fact]
    public void Egress_needs_a_rule_and_external_backends_count_as_their_service()
    {
        const string far = "198.51.100.1", far6 = "[2001:db8:51::1]", near = "10.200.0.1";
        Commands.AsRootIn(_lab.Cluster.Outside, "ip", "address", "add", $"{near}/32", "dev", "lo").Succeeded();
        using BackgroundProcess first = ServeOnHost(_lab.Cluster.Outside, "out", "80"),
            second = ServeOnHost(_lab.Cluster.Outside, "out", "81"),
            third = ServeOnHost(_lab.Cluster.Outside, "out", "6432"), host = ServeOnHost(_lab.Two, "80");
        _lab.Do($"service create --network app --vip 10.65.0.100 --port 5432 --backend {near}:6432 db");
        var (jail, free) = (Attach("jail", _lab.One), Attach("free", _lab.One));
        _lab.Reaches(free.Netns, "10.65.0.100:5432", "out");
        var old = _lab.Open(jail.Netns, $"{far}:81");

        _lab.Do("policy allow --network app jail internet:80 db:5432");
        _lab.Do("policy mode --network app --egress enforce jail");
        _lab.Do("policy mode --network app --ingress enforce db");

        Assert.Equal([Answered, Answered, Refused, Refused, Refused, Refused, Answered],
            From(jail, $"{far}:80", $"{far6}:80", $"{far}:81", $"{far6}:81", $"{near}:80", "192.0.2.2:80", "10.65.0.100:5432"));
        Assert.Equal([Answered, Answered, Refused, Refused], From(free, $"{far}:81", $"{near}:80", "10.65.0.100:5432", $"{near}:6432"));
        Assert.Equal((Refused, Refused), (Try(old), _lab.Try(jail.Netns, $"{far}:80", udp: true)));
        Assert.Equal("10.65.0.100", Resolve(jail.Netns, "db"));
        _lab.Do("policy allow --network app jail 10.192.0.0/11:80 host:80 [2001:db8:50::/47]:81");
        Assert.Equal([Answered, Answered, Answered, Refused], From(jail, $"{near}:80", "192.0.2.2:80", $"{far6}:81", $"{near}:81"));
        Assert.Empty(new[] { "free db 6 5432", $"jail {far} 6 81", $"jail {far} 17 80" }.Except(_lab.Two.Flows("denied")));

        // The backend's address is still an outside address, both for rules and for the egress mode.
        _lab.Do($"policy allow --network app free {near}:6432");
        _lab.Do("policy rm --network app --force jail db:5432");
        Assert.Equal([Answered, Answered], From(free, "10.65.0.100:5432", $"{near}:6432"));
        _lab.Do("policy mode --network app --ingress open db");
        Assert.Equal([Refused, Refused], From(jail, "10.65.0.100:5432", $"{near}:6432"));
        Assert.Equal((0, 1), (Check("free"), Check("jail")));

        int Check(string client) => _lab.One.TryCli("policy", "check", client, "db:5432").Code;

        IEnumerable<string> From(Container client, params string[] targets) => targets.Select(to => _lab.Try(client.Netns, to));
    }

    [Fact]
    public void Deleted_tables_are_repaired_and_nft_can_list_them()
    {
        _lab.Do("policy mode --network app --ingress enforce --egress enforce");
        var (db, web) = (Serve(Attach("db", _lab.One)), Attach("web", _lab.One));
        Assert.Equal(Refused, _lab.Try(web.Netns, $"{db.Address}:80"));
        Assert.All(["bridge", "inet"], family => Assert.Equal("",
            Commands.AsRootIn(_lab.One.NetworkNamespace("app"), "nft", $"list table {family} overlaynet-policy").Succeeded().Error));

        Nft(_lab.One, "delete table bridge overlaynet-policy; delete table inet overlaynet-policy");

        Wait.Until("it is enforced again", () => _lab.Try(web.Netns, $"{db.Address}:80") == Refused);
    }

    private static string Nft(ClusterNode node, string command) =>
        Commands.AsRootIn(node.NetworkNamespace("app"), "nft", command).Succeeded().Output;

    /// <summary>Without a service, it is in the group of its name.</summary>
    private Container Attach(string name, ClusterNode node) => _lab.Cluster.Attach(name, node, "app");
}
