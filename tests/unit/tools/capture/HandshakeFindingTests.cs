using System.Net;
using OverlayNet.Contracts;
using static OverlayNet.UnitTests.Tools.Capture.Traffic;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>A missing packet is an error only where the capture would have shown it.</summary>
public sealed class HandshakeFindingTests
{
    private const string NoAnswer = "error tcp.no-answer 10.10.0.6:80", Doubt = "info capture.incomplete 10.10.0.6:80";

    [Theory]
    [InlineData("dst port 80")]
    [InlineData("src port 80")]
    [InlineData("src host 10.10.0.5")]
    [InlineData("tcp[tcpflags] & tcp-syn != 0")]
    [InlineData("tcp[tcpflags] & (tcp-syn | tcp-fin | tcp-rst) != 0")]
    public void A_filter_makes_no_fault_of_a_healthy_connection(string filter) => new Traffic(filter, isLive: true)
        .See(0, Client(Syn), "client").See(1, Server(SynAck), "client").See(2, Client(Ack, 2), "client").Until(9000).Expect();

    [Theory]
    [InlineData(1, null, NoAnswer)]
    [InlineData(1, "port 80", Doubt)]
    [InlineData(2, "port 80", Doubt)]
    [InlineData(3, "port 80", NoAnswer)]
    [InlineData(1, "dst port 80", Doubt)]
    [InlineData(3, "dst port 80", NoAnswer)]
    [InlineData(2, "tcp[tcpflags] == tcp-syn", Doubt)]
    [InlineData(3, "tcp[tcpflags] == tcp-syn", NoAnswer)]
    public void Unanswered_SYNs_are_an_error_if_the_filter_would_show_the_rest(int syns, string? filter, string finding)
    {
        var traffic = new Traffic(filter, isLive: true);
        for (var i = 0; i < syns; i++)
            traffic.See(i * 1000, Client(Syn), "client").See(i * 1000 + 1, Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, Client(Syn)));
        traffic.Until(9000).Expect(finding);
        Assert.DoesNotContain("times", traffic.Findings[0].Message, StringComparison.Ordinal);
    }

    [Fact]
    public void One_SYN_in_a_file_proves_nothing_unless_the_file_shows_that_servers_replies()
    {
        new Traffic().See(0, Client(Syn)).Until(9000).Expect(Doubt);
        new Traffic().See(0, Client(Syn)).See(1, Client(Syn, port: 1)).See(2, Server(SynAck, port: 1)).Until(9000).Expect(NoAnswer);
        new Traffic().See(0, Client(Syn)).See(1, Client(Syn, port: 1)).See(2, Server(Rst, port: 1)).Until(9000)
            .Expect("warning tcp.refused 10.10.0.6:80", Doubt);
    }

    [Fact]
    public void Dropped_packets_may_include_the_answer()
    {
        var traffic = new Traffic(isLive: true).See(0, Client(Syn), "client").Until(9000);
        traffic.Origin.HasDrops = true;
        traffic.Expect(Doubt);
    }

    [Fact]
    public void A_SYN_just_before_its_point_ends_is_not_unanswered() =>
        new Traffic().See(0, Client(Syn, port: 1), "a").See(1, Server(SynAck, port: 1), "a").See(2, Client(Syn), "a")
            .See(9000, Frames.Arp(1, Frames.MacA, "10.0.0.1", "10.0.0.2"), "b").Expect();

    [Fact]
    public void Two_files_with_different_clocks_show_one_handshake() => new Traffic()
        .See(0, Client(Syn), "a").See(1, Server(SynAck), "a").See(1200, Client(Syn), "b").See(1201, Server(SynAck), "b").Until(9000)
        .Expect();

    [Theory]
    [InlineData(3, 3, "warning tcp.refused 10.10.0.6:80")]
    [InlineData(3, 13, "warning tcp.refused 10.10.0.6:80")]
    [InlineData(3, 1, NoAnswer)]
    public void An_ICMP_error_is_an_answer(byte type, byte code, string finding) =>
        new Traffic().See(0, Client(Syn)).See(1, Frames.IcmpError("10.10.0.1", "10.10.0.5", type, code, Client(Syn))).Until(9000)
            .Expect(finding);

    [Fact]
    public void A_connection_is_one_across_address_translation()
    {
        var traffic = new Traffic(isLive: true);
        for (var ms = 0; ms <= 2000; ms += 1000)
            traffic.See(ms, Frames.Tcp("192.0.2.254", "192.0.2.1", 50000, 8080, Syn)).See(ms + 1, Client(Syn), "web1");
        traffic.Until(9000).Expect(NoAnswer);
        Assert.EndsWith("from 192.0.2.254 are not answered; last seen at web1", traffic.Findings[0].Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_traceroute_is_no_fault()
    {
        var probe = Frames.Ip("10.10.0.5", "10.10.0.6", 6, Client(Syn)[34..], hopLimit: 1);
        new Traffic(isLive: true).See(0, probe, "client").See(1, Frames.IcmpError("10.10.0.1", "10.10.0.5", 11, 0, probe), "client")
            .Until(9000).Expect();
    }

    [Fact]
    public void A_server_that_is_removed_at_that_time_is_not_blamed()
    {
        var cluster = History();
        cluster.Add(Registry with { Endpoints = [] }, StartNs + 100 * Ms, isCurrent: true);
        new Traffic(isLive: true, cluster: cluster).See(0, Client(Syn), "client").See(1000, Client(Syn), "client").Until(9000)
            .Expect(Doubt);
    }

    [Theory]
    [InlineData(EndpointState.Starting, false)]
    [InlineData(EndpointState.Draining, false)]
    [InlineData(EndpointState.Healthy, true)]
    public void A_refused_health_check_is_a_fault_only_of_a_backend_in_service(EndpointState state, bool isFault)
    {
        var web1 = Registry.Endpoints[0] with { State = state };
        var node = web1 with { Id = "e2", Kind = EndpointKind.Node, ServiceId = null, Address4 = IPAddress.Parse("10.10.0.5") };
        new Traffic(cluster: History(Registry with { Endpoints = [web1, node] })).See(0, Client(Syn)).See(1, Server(Rst))
            .Expect(isFault ? ["warning tcp.refused 10.10.0.6:80"] : [Doubt]);
    }

    [Fact]
    public void A_refusal_that_the_filter_hides_is_not_a_missing_answer() => new Traffic("tcp port 80", isLive: true)
        .See(0, Client(Syn), "client").See(1, Frames.IcmpError("10.10.0.6", "10.10.0.5", 3, 3, Client(Syn)), "client").Until(9000)
        .Expect(Doubt);

    [Fact]
    public void A_second_SYN_in_a_file_of_SYNs_may_have_succeeded()
    {
        new Traffic().See(0, Client(Syn)).See(1000, Client(Syn)).Until(9000).Expect(Doubt);
        new Traffic().See(0, Client(Syn)).See(1, Client(Ack, port: 1)).See(1000, Client(Syn)).Until(9000).Expect(NoAnswer);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_last_point_does_not_depend_on_the_nodes_clocks(bool isServerBehind)
    {
        var tunnelled = Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, Client(Syn));
        (byte[] Frame, string Point)[] sender = [(Client(Syn), "node1:client"), (tunnelled, "node1:underlay")],
            receiver = [(tunnelled, "node2:underlay"), (Client(Syn), "node2:app/vxlan")];
        var traffic = new Traffic(isLive: true);
        foreach (var (index, (frame, point)) in (isServerBehind ? receiver.Concat(sender) : sender.Concat(receiver)).Index())
            traffic.See(index, frame, point);
        traffic.Until(9000).Expect(NoAnswer);
        Assert.EndsWith("last seen at node2:app/vxlan", traffic.Findings[0].Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_lost_answer_is_found_although_the_client_tries_only_once()
    {
        var traffic = new Traffic(isLive: true).See(0, Client(Syn), "client").See(1, Client(Syn), "web1").See(2, Server(SynAck), "web1");
        traffic.Until(9000).Expect("error tcp.answer-lost 10.10.0.6:80");
        Assert.Contains("last seen at web1", traffic.Findings[0].Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(2, "info")]
    [InlineData(3, "warning")]
    public void An_outage_that_ends_is_reported(int syns, string severity)
    {
        var traffic = new Traffic();
        for (var i = 0; i < syns; i++)
            traffic.See(i * 1000, Client(Syn));
        traffic.See(2001, Server(SynAck)).See(2002, Client(Ack, 2)).Expect($"{severity} tcp.slow-connect 10.10.0.6:80");
    }

    [Fact]
    public void A_SYN_from_before_all_points_had_started_does_not_name_the_last_point()
    {
        var traffic = new Traffic(isLive: true).See(0, Client(Syn, 7, port: 1), "client")
            .See(500, Client(Syn), "client").See(501, Client(Syn), "web1").Until(9000);
        Assert.EndsWith("last seen at web1 (2 times)", Assert.Single(traffic.Findings).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_connection_that_leaves_by_the_interface_where_it_came_in_is_one()
    {
        var traffic = new Traffic(isLive: true);
        for (var ms = 0; ms <= 2000; ms += 1000)
            traffic.See(ms, Frames.Ip("192.0.2.254", "192.0.2.1", 6, Client(Syn)[34..], hopLimit: 64))
                .See(ms, Frames.Ip("192.0.2.254", "169.254.64.1", 6, Client(Syn)[34..], hopLimit: 63), "app/uplink")
                .See(ms, Frames.Ip("192.0.2.1", "198.51.100.1", 6, Client(Syn)[34..], hopLimit: 61));
        traffic.Until(9000).Expect("error tcp.no-answer 198.51.100.1:80");
        Assert.EndsWith("underlay, then app/uplink, then underlay", traffic.Findings[0].Remedy, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("app/uplink", "error tcp.answer-lost 10.10.0.6:80")]
    [InlineData("underlay", Doubt)]
    public void A_repeated_answer_is_lost_unless_it_has_left_towards_the_client(string lastPoint, string finding) =>
        new Traffic(isLive: true).See(0, Client(Syn)).See(1, Client(Syn), "web1").See(2, Server(SynAck), "web1")
            .See(3, Server(SynAck), lastPoint).See(1002, Server(SynAck), "web1").Expect(finding);

    [Fact]
    public void A_stopping_container_may_refuse_its_health_check()
    {
        var web1 = Registry.Endpoints[0] with { State = EndpointState.Healthy, Labels = RuntimeStates.With(null, RuntimeState.Stopping) };
        var node = web1 with { Id = "e2", Kind = EndpointKind.Node, ServiceId = null, Address4 = IPAddress.Parse("10.10.0.5") };
        new Traffic(cluster: History(Registry with { Endpoints = [web1, node] })).See(0, Client(Syn)).See(1, Server(Rst)).Expect(Doubt);
    }

    [Fact]
    public void No_snap_length_causes_an_error_or_a_warning()
    {
        for (var snap = 14; snap < 140; snap++)
        {
            var traffic = new Traffic { SnapLength = snap };
            byte[][] frames =
            [
                Client(Syn), Server(SynAck), Client(Ack, 2), Frames.Udp("10.10.0.5", "10.10.0.1", 4000, 53, Frames.Dns(1, "web")),
                Frames.Udp("10.10.0.1", "10.10.0.5", 53, 4000, Frames.Dns(1, "web", "10.10.0.2", response: true)),
                Frames.Vrrp2("192.0.2.1", 100, "secret"), Frames.Vrrp("fe80::1", 51, 100, address: "fe80::5"),
            ];
            foreach (var (index, frame) in frames.Index())
                traffic.See(index, frame, "a").See(index, Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, frame), "b");
            Assert.All(traffic.Until(9000).Findings, finding => Assert.Equal((snap, "info"), (snap, finding.Severity)));
        }
    }

    private static byte[] Client(byte flags, uint sequence = 1, int port = 40000) =>
        Frames.Tcp("10.10.0.5", "10.10.0.6", port, 80, flags, sequence);

    private static byte[] Server(byte flags, int port = 40000) => Frames.Tcp("10.10.0.6", "10.10.0.5", 80, port, flags, 7);
}
