using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.TestHarness;
using OverlayNet.Tools.Diagnosis;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Diagnosis.Trace;
using OverlayNet.Tools.Output;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary>The checks that judge plain data, and how a trace's target is read.</summary>
public sealed class ChecksTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData(0, 5, "packets from node1 to node2 are lost", "from node1 to node2")]
    [InlineData(5, 0, "packets from node2 to node1 are lost", "from node2 to node1")]
    [InlineData(0, 0, "lost in both directions", "in both directions")]
    [InlineData(5, 4, "ping is blocked", "and ICMP echo")]
    public void The_way_that_is_lost_is_the_one_whose_datagrams_did_not_arrive(int there, int back, string lost, string open)
    {
        var said = PathChecks.Lost(new PathReport { Node = "node2", Network = "app", Family = 4, Sent = 5, There = there, Back = back },
            "node1", "node2");
        Assert.Contains(lost, said.Lost, StringComparison.Ordinal);
        Assert.Contains(open, said.Open, StringComparison.Ordinal);
        Assert.Contains($"received: {there} of 5 from node1 to node2", said.Counted, StringComparison.Ordinal);
        Assert.Equal(("", ""), (PathChecks.Lost(null, "node1", "node2").Lost, PathChecks.Lost(null, "node1", "node2").Counted));
    }

    [Theory]
    [InlineData(100, 262144, null)]
    [InlineData(210_000, 262144, "warning")]
    [InlineData(262_144, 262144, "error")]
    [InlineData(5, 0, null)]
    public void Followed_connections(long count, long max, string? severity) =>
        Assert.Equal(severity, LimitChecks.Conntrack("the host", count, max).SingleOrDefault()?.Finding.Severity);

    [Fact]
    public void A_vip_that_nftables_fences_is_a_warning_with_the_cause()
    {
        const string alarm = "no BPF fencing filter (eth0: the interface has an ingress qdisc, which has no egress hook)";
        var vip = new VipExplanation { Name = "front", Id = "1", Addresses = [], Interface = "eth0", Node = "node1", State = "holder" };

        Assert.Empty(VipChecks.Fallbacks([vip with { Alarms = ["the only manager is a single point of failure"] }]));
        var finding = Assert.Single(VipChecks.Fallbacks([vip with { Alarms = [alarm] }])).Finding;
        Assert.Equal(("vip.nft-fence", "warning", alarm), (finding.Check, finding.Severity, finding.Message));
    }

    [Fact]
    public void Limits_that_cannot_be_read_are_no_fault()
    {
        Assert.Empty(LimitChecks.Conntrack("the host", null, null));
        Assert.Empty(LimitChecks.Neighbours("ipv4", 5000, null));
        Assert.Contains("gc_thresh3=4096", LimitChecks.Neighbours("ipv4", 1000, 1024).Single().Finding.Remedy, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(-1, "certificate.expired")]
    [InlineData(7, "certificate.expiring")]
    [InlineData(60, null)]
    public void Certificates(int days, string? check) =>
        Assert.Equal(check, StateChecks.Certificate("/s/identity/node.pem", Now.AddDays(days), Now).SingleOrDefault()?.Finding.Check);

    [Theory]
    [InlineData(1L << 20, "error")]
    [InlineData(64L << 20, "warning")]
    [InlineData(1L << 30, null)]
    public void Room_on_disk(long free, string? severity) =>
        Assert.Equal(severity, StateChecks.Disk("/s", free).SingleOrDefault()?.Finding.Severity);

    [Fact]
    public void Missing_rights_are_named_one_by_one()
    {
        Assert.Empty(DaemonChecks.Capabilities("overlaynetd", ulong.MaxValue));
        Assert.Empty(DaemonChecks.Capabilities("overlaynetd", null));
        Assert.Equal("CAP_NET_RAW", DaemonChecks.Capabilities("overlaynetd", ulong.MaxValue & ~(1UL << 13)).Single().Finding.Object);
    }

    [Fact]
    public void Nodes_that_are_silent_behind_or_in_another_time()
    {
        NodeLag Node(string name, double? silence = 0.5, long lag = 0, double skew = 3, NodeState state = NodeState.Ready) =>
            new()
            {
                Name = name,
                Address = IPAddress.Loopback,
                SecondsSinceHeartbeat = silence,
                Lag = lag,
                ClockSkewMs = skew,
                State = state,
            };
        var status = new StatusReport
        {
            Daemon = "running",
            NodeName = "node1",
            Nodes = [Node("node1", lag: 9), Node("fine"), Node("unknown", silence: null, lag: 40), Node("silent", silence: 12),
                Node("down", state: NodeState.Down), Node("behind", lag: 4), Node("early", skew: -40_000)],
        };

        var none = new HashSet<string>();
        Assert.Equal(
            ["node.silent silent", "node.silent down", "node.lag behind", "clock.skew early"],
            NodeChecks.Judge(status, none).Select(found => $"{found.Finding.Check} {found.Finding.Object}"));
        Assert.Equal("node1", NodeChecks.Judge(status with { Nodes = [], ClockSkewMs = 5000 }, none).Single().Finding.Object);
    }

    [Fact]
    public void A_node_lags_when_it_has_not_done_in_time_what_was_known_before()
    {
        static StatusReport Status(long busy, long stuck, long newest) => new()
        {
            Daemon = "running",
            Nodes = [new NodeLag { Name = "busy", Address = IPAddress.Loopback, AppliedRevision = busy, Lag = newest - busy },
                new NodeLag { Name = "stuck", Address = IPAddress.Loopback, AppliedRevision = stuck, Lag = newest - stuck }],
        };
        Assert.Equal([0L, 2L], NodeChecks.Since(Status(10, 10, 12), Status(13, 10, 15)).Nodes.Select(node => node.Lag));
    }

    [Fact]
    public void A_drained_node_that_is_switched_off_is_no_fault()
    {
        var status = new StatusReport
        {
            Daemon = "running",
            NodeName = "node1",
            Nodes = [new NodeLag
            {
                Name = "node2",
                Address = IPAddress.Loopback,
                State = NodeState.Down,
                SecondsSinceHeartbeat = 900,
                Lag = 7,
            }],
        };
        Assert.Empty(NodeChecks.Judge(status, new HashSet<string> { "node2" }));
        Assert.NotEmpty(NodeChecks.Judge(status, new HashSet<string> { "node3" }));
    }

    [Theory]
    [InlineData("127.0.0.53", true)]
    [InlineData("10.10.0.1", true)]
    [InlineData("::1", true)]
    [InlineData("192.0.2.53", false)]
    public void Resolvers_that_ask_themselves(string upstream, bool loop) =>
        Assert.Equal(loop, DnsChecks.Loop(IPAddress.Parse(upstream), [IPAddress.Parse("10.10.0.1")]) is not null);

    [Theory]
    [InlineData("nameserver 10.10.0.1", true, "")]
    [InlineData("nameserver 10.10.0.1\nnameserver 198.51.100.2", true, "")]
    [InlineData("nameserver 198.51.100.7\nnameserver 198.51.100.2", true, "")]
    [InlineData("nameserver 198.51.100.8\nnameserver 10.10.0.1\noptions rotate", true, "")]
    [InlineData("nameserver 198.51.100.8", false, "does not list this network's DNS resolver")]
    [InlineData("nameserver 198.51.100.2", false, "does not list this network's DNS resolver")]
    [InlineData("nameserver 198.51.100.2\nnameserver 10.10.0.1", false, "first name server, 198.51.100.2,")]
    [InlineData("nameserver 10.10.0.1\nnameserver 198.51.100.2\noptions ndots:0 rotate", false, "rotates between")]
    public void Name_servers_of_a_container(string resolvConf, bool fine, string message)
    {
        // One that passes questions on to ours knows the names as well; of one that declines, the next is asked.
        var hop = TraceWalk.Resolver("client1", resolvConf, [IPAddress.Parse("10.10.0.1")], server => server.ToString() switch
        {
            "198.51.100.7" => ForeignServer.Knows,
            "198.51.100.8" => ForeignServer.Passes,
            _ => ForeignServer.Misleads,
        })!;
        Assert.Equal(fine, hop.Ok);
        Assert.Contains(message, hop.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("127.0.0.1 localhost\n10.10.0.5\tclient1 # itself", null)]
    [InlineData("198.51.100.1  other WEB", "web")]
    [InlineData("10.10.0.2 web", null)]
    [InlineData("# 198.51.100.1 web", null)]
    public void Names_that_a_hosts_file_takes(string hosts, string? name)
    {
        var found = AddressChecks.Hosts(Cluster().Endpoints[0], Cluster(), hosts).SingleOrDefault()?.Finding;
        Assert.Equal(name is null, found is null);
        Assert.Contains(name ?? "", found?.Message ?? "", StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(EndpointState.Healthy, EndpointState.Healthy, null)]
    [InlineData(EndpointState.Unhealthy, EndpointState.Healthy, "service.backend")]
    [InlineData(EndpointState.Unhealthy, EndpointState.Unreachable, "service.down")]
    // What is planned is no fault, and does not hide one.
    [InlineData(EndpointState.Draining, EndpointState.Maintenance, null)]
    [InlineData(EndpointState.Draining, EndpointState.Unhealthy, "service.down")]
    public void Services_whose_backends_fail(EndpointState one, EndpointState other, string? check) =>
        Assert.Equal(check, ServiceChecks.Judge(Cluster(one, other), Now).SingleOrDefault()?.Finding.Check);

    [Fact]
    public void A_rolling_update_is_no_fault()
    {
        var (first, second) = (Cluster(EndpointState.Unhealthy, EndpointState.Healthy),
            Cluster(EndpointState.Healthy, EndpointState.Unhealthy));
        Assert.Empty(ServiceChecks.Judge(second, Now, first));
        Assert.Single(ServiceChecks.Judge(first, Now, first));
    }

    [Fact]
    public void One_of_several_may_fail_for_a_moment()
    {
        RegistrySnapshot Since(RegistrySnapshot cluster, double seconds) =>
            cluster with
            {
                Endpoints = [.. cluster.Endpoints.Select(
                    endpoint => endpoint with { StateSinceUnixMs = Now.AddSeconds(-seconds).ToUnixTimeMilliseconds() })]
            };
        var (one, both) = (Cluster(EndpointState.Unreachable), Cluster(EndpointState.Unreachable, EndpointState.Unhealthy));
        Assert.Empty(ServiceChecks.Judge(Since(one, 2), Now));
        Assert.Equal("service.backend", ServiceChecks.Judge(Since(one, 20), Now).Single().Finding.Check);
        Assert.Equal("service.down", ServiceChecks.Judge(Since(both, 2), Now).Single().Finding.Check);
    }

    [Fact]
    public void A_trace_names_panic_mode_instead_of_blaming_the_balancer()
    {
        var cluster = Cluster(EndpointState.Unhealthy, EndpointState.Unhealthy);
        var service = cluster.Services[0] with { Vip4 = IPAddress.Parse("10.0.0.100") };

        var destination = TraceDestination.Of(cluster with { Services = [service] }, service.NetworkId, service.Vip4);

        Assert.Equal(2, destination.Backends.Count);
        Assert.Contains("panic mode", TraceWalk.Target(destination, 0).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Backends_on_a_drained_node_are_planned()
    {
        var cluster = Cluster(EndpointState.Unreachable, EndpointState.Unreachable);
        Assert.Empty(ServiceChecks.Judge(cluster with { Nodes = [cluster.Nodes[0] with { Availability = NodeAvailability.Drain }] }, Now));
        Assert.NotEmpty(ServiceBackends.Of(Cluster(EndpointState.Healthy), cluster.Services[0]).Eligible);
        Assert.Empty(ServiceBackends.Of(
            Cluster(EndpointState.Healthy) with { Nodes = [cluster.Nodes[0] with { Availability = NodeAvailability.Drain }] },
            cluster.Services[0]).Eligible);
    }

    [Fact]
    public void A_backend_is_named_when_none_of_its_addresses_answers()
    {
        var cluster = Cluster();
        var (service, web1, web2) = (cluster.Services[0], cluster.Endpoints[1], cluster.Endpoints[2]);
        BackendAttempt To(Endpoint endpoint, string address) => new(service, endpoint, IPAddress.Parse(address), 80);
        var found = ServiceChecks.Backends(
            service,
            [(To(web1, "10.10.0.3"), null), (To(web1, "fd00::3"), SocketError.ConnectionRefused),
                (To(web2, "10.10.0.4"), SocketError.ConnectionRefused), (To(web2, "fd00::4"), SocketError.ConnectionRefused)],
            (_, _) => [IPAddress.Loopback]).Single().Finding;
        Assert.Equal(("backend.refused", "web2"), (found.Check, found.Object));
        Assert.Contains("listens on 127.0.0.1 only", found.Evidence, StringComparison.Ordinal);
        Assert.Contains("some connections", found.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(SocketError.ConnectionRefused, null, 1, true)]
    [InlineData(SocketError.ConnectionRefused, null, 2, false)]
    [InlineData(SocketError.ConnectionRefused, "node2", 1, false)]
    [InlineData(SocketError.TimedOut, null, 1, false)]
    [InlineData(SocketError.TimedOut, "node2", 1, false)]
    public void Draining_is_advised_only_for_a_backend_that_serves_nobody(SocketError outcome, string? node, int ports, bool isAdvised)
    {
        var service = Cluster().Services[0] with
        {
            Ports = [.. Enumerable.Range(80, ports).Select(port => new ServicePort { Port = port, Target = port })],
        };
        var attempt = new BackendAttempt(service, Cluster().Endpoints[1], IPAddress.Parse("10.10.0.3"), 80, node);

        var found = ServiceChecks.Backends(service, [(attempt, outcome)], (_, _) => []).Single().Finding;

        Assert.Equal(isAdvised, found.Remedy!.Contains("drain", StringComparison.Ordinal));
        Assert.Equal(outcome == SocketError.TimedOut, found.Message.Contains("from this node", StringComparison.Ordinal));
    }

    [Fact]
    public void The_manual_describes_every_check()
    {
        var manual = File.ReadAllText(Path.Combine(Tree.Root, "docs/reference/doctor.md"));

        Assert.All(DoctorChecks.All, check => Assert.Contains($"`{check.Id}`", manual));
    }

    /// <summary>A daemon runs these by name for other nodes.</summary>
    [Fact]
    public void What_a_daemon_asks_the_program_for_is_there() =>
        Assert.Empty(OverlayNet.Daemon.RemoteDiagnosis.HostExamination.Checks.Except(Checkup.All.Select(part => part.Name)));

    [Fact]
    public void Who_waits_for_packets()
    {
        string[] table =
        [
            "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode",
            "   0: 0100007F:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0 100 0 0 10 0",
            "   1: 0100007F:9C40 0100007F:0050 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0 100 0 0 10 0",
            "   2: 00000000000000000000000001000000:0050 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000 " +
                "    0        0 4713 1 0 100 0 0 10 0",
        ];
        Assert.Equal(["127.0.0.1 80 4711", "::1 80 4713"],
            SocketTable.Parse(table, "0A").Select(socket => $"{socket.Address} {socket.Port} {socket.Inode}"));
    }

    [Theory]
    [InlineData(true, "22333333")]
    [InlineData(false, "22313333")]
    [InlineData(false, "05555555")]
    public void A_server_hangs_whose_queue_never_gets_shorter(bool hangs, string queued)
    {
        var looks = new Queue<int>(queued.Select(digit => digit - '0'));
        var stuck = ServerChecks.Stuck(() => [new ListeningSocket(IPAddress.Any, 80, 4711, looks.Dequeue())],
            TimeSpan.FromMilliseconds(100));
        Assert.Equal(hangs, stuck is not null);
    }

    private static RegistrySnapshot Cluster(EndpointState one = EndpointState.Healthy, EndpointState other = EndpointState.Healthy)
    {
        Endpoint Container(string name, string address, string? service, EndpointState state) =>
            new()
            {
                Id = name,
                Name = name,
                NodeId = "n1",
                NetworkId = "w1",
                ServiceId = service,
                Mac = "02:00:00:00:00:01",
                Address4 = IPAddress.Parse(address),
                State = state,
            };
        return new RegistrySnapshot
        {
            ClusterId = "c",
            ClusterDomain = "overlay.internal",
            Nodes = [new Node { Id = "n1", Name = "node1", Dc = "dc1", Address = IPAddress.Parse("192.0.2.1") }],
            Networks = [new Network { Id = "w1", Name = "app", Vni = 4096, GatewayMac = "02:00:00:00:00:01" }],
            Services = [new Service
            {
                Id = "s1",
                Name = "web",
                NetworkId = "w1",
                Vip4 = IPAddress.Parse("10.10.0.2"),
                Ports = [new ServicePort { Port = 80, Target = 80 }],
            }],
            Endpoints = [Container("client1", "10.10.0.5", null, EndpointState.Healthy), Container("web1", "10.10.0.3", "s1", one),
                Container("web2", "10.10.0.4", "s1", other)],
        };
    }

    [Theory]
    [InlineData("web", "web", null, 0)]
    [InlineData("web:80", "web", null, 80)]
    [InlineData("web.app.overlay.internal:8080", "web.app.overlay.internal", null, 8080)]
    [InlineData("10.10.0.3:443", "10.10.0.3", "10.10.0.3", 443)]
    [InlineData("fd00:10::3", "fd00:10::3", "fd00:10::3", 0)]
    [InlineData("[fd00:10::3]:80", "fd00:10::3", "fd00:10::3", 80)]
    [InlineData("[::ffff:10.10.0.3]:80", "::ffff:10.10.0.3", "10.10.0.3", 80)]
    public void Targets_are_read(string text, string name, string? address, int port)
    {
        var target = TraceTarget.Parse(text);
        Assert.Equal((name, address, port), (target.Name, target.Address?.ToString(), target.Port));
    }

    [Theory]
    [InlineData("")]
    [InlineData("web:")]
    [InlineData("web:0")]
    [InlineData("web:65536")]
    [InlineData("web:-1")]
    [InlineData("a b")]
    [InlineData("http://web")]
    [InlineData("[fd00::1")]
    public void Targets_that_are_none_are_refused_with_a_remedy(string text)
    {
        var failure = Assert.Throws<CommandFailure>(() => TraceTarget.Parse(text));
        Assert.Equal(ExitCodes.BadInput, failure.ExitCode);
        Assert.NotNull(failure.Remedy);
    }
}
