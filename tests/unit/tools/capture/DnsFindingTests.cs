using System.Net;
using OverlayNet.Contracts;
using static OverlayNet.UnitTests.Tools.Capture.Traffic;

namespace OverlayNet.UnitTests.Tools.Capture;

public sealed class DnsFindingTests
{
    private const string NoAnswer = "error dns.no-answer 10.10.0.1", Doubt = "info capture.incomplete 10.10.0.1:53";

    [Theory]
    [InlineData(null, NoAnswer)]
    [InlineData("port 53", NoAnswer)]
    [InlineData("dst port 53", Doubt)]
    [InlineData("udp[10] & 0x80 = 0", Doubt)]
    [InlineData("less 100", Doubt)]
    [InlineData("ip[8] > 63", Doubt)]
    public void A_missing_answer_is_an_error_if_the_filter_would_show_it(string? filter, string finding) =>
        new Traffic(filter, isLive: true).See(0, Query(1), "client").Until(9000).Expect(finding);

    [Fact]
    public void In_a_file_with_queries_only_it_takes_a_repeated_query()
    {
        new Traffic().See(0, Query(1)).Until(9000).Expect(Doubt);
        new Traffic().See(0, Query(1)).See(1000, Query(1)).Until(9000).Expect(NoAnswer);
    }

    [Fact]
    public void Slow_batched_and_early_answers_are_answers()
    {
        new Traffic(isLive: true).See(0, Query(1), "a").See(1000, Query(1), "a").See(4000, Answer(1, "10.10.0.2"), "a").Until(9000)
            .Expect("warning dns.slow 10.10.0.1");
        new Traffic().See(0, Answer(1, "10.10.0.2"), "a").See(300, Query(1), "b").See(301, Answer(2, "10.10.0.2"), "b").Until(9000)
            .Expect();
        var batch = Frames.Udp("10.10.0.1", "10.10.0.5", 53, 4000, [.. Answer(1, "10.10.0.2")[42..], .. Answer(2, "10.10.0.2")[42..]]);
        new Traffic(isLive: true).See(0, Query(1), "a").See(0, Query(2), "a").See(1, batch, "a").Until(9000).Expect();
    }

    [Theory]
    [InlineData("10.10.0.99", "10.10.0.7", true)]
    [InlineData(null, "10.10.0.7", true)]
    [InlineData("10.10.0.2", "10.10.0.7", false)]
    [InlineData("10.20.0.2", "10.20.0.7", false)]
    [InlineData(null, "10.20.0.7", false)]
    public void Clients_of_one_network_must_get_the_same_service_VIP(string? answer, string client, bool differs) =>
        new Traffic(cluster: History()).See(0, Answer(1, "10.10.0.2"), "a").See(1, Answer(2, answer, client), "b")
            .Expect(differs ? ["error dns.views-differ web A"] : []);

    [Fact]
    public void Answers_of_a_dnsrr_service_and_of_a_file_without_a_cluster_may_differ()
    {
        var dnsrr = History(Registry with { Services = [Registry.Services[0] with { Vip4 = null, EndpointMode = EndpointMode.Dnsrr }] });
        foreach (var cluster in new[] { dnsrr, null })
            new Traffic(cluster: cluster).See(0, Answer(1, "10.10.0.6"), "a").See(1, Answer(2, "10.10.0.8", "10.10.0.7"), "b").Expect();
    }

    [Fact]
    public void An_answer_must_reach_the_clients_port()
    {
        Traffic Answered() => new Traffic(isLive: true).See(0, Query(1), "client").See(1, Query(1), "dns").See(2, Answer(1, null), "dns");
        Answered().See(3, Answer(1, null), "client").Until(9000).Expect();
        Assert.Contains("last seen at dns", Assert.Single(Answered().Until(9000).Findings).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_port_and_ID_that_are_used_again_need_another_answer() =>
        new Traffic(isLive: true).See(0, Query(1), "a").See(1, Answer(1, null), "a").See(1000, Query(1), "a").Until(9000).Expect(NoAnswer);

    [Fact]
    public void The_redirected_queries_of_Docker_containers_are_analysed() => new Traffic(isLive: true)
        .See(0, Frames.Udp("10.10.0.5", "10.10.0.1", 4000, 10053, Frames.Dns(1, "web")), "a").Until(9000).Expect(NoAnswer);

    [Theory]
    [InlineData(false, NoAnswer)]
    [InlineData(true, Doubt)]
    public void The_servers_node_notices_lost_answers(bool entersTunnel, string finding)
    {
        var traffic = new Traffic(isLive: true);
        for (var ms = 0; ms <= 2500; ms += 2500)
        {
            traffic.See(ms, Frames.Vxlan("192.0.2.2", "192.0.2.1", 4096, Query(1))).See(ms + 1, Answer(1, null), "app/vxlan");
            if (entersTunnel)
                traffic.See(ms + 2, Frames.Vxlan("192.0.2.1", "192.0.2.2", 4096, Answer(1, null)));
        }
        traffic.Expect(finding);
    }

    [Fact]
    public void A_port_filter_may_hide_a_fragmented_IPv6_answer()
    {
        byte[] query = [.. Frames.Dns(1, "big"), 0, 0, 41, 16, 0, 0, 0, 0, 0, 0, 0];
        query[11] = 1;
        new Traffic("port 53", isLive: true).See(0, Frames.Udp("fd00::5", "fd00::1", 4000, 53, query), "client").Until(9000)
            .Expect("info capture.incomplete [fd00::1]:53");
    }

    [Fact]
    public void A_dual_stack_service_may_lose_the_record_of_one_family() =>
        new Traffic(cluster: History(Registry with { Services = [Registry.Services[0] with { Vip6 = IPAddress.Parse("fd00::2") }] }))
            .See(0, Answer(1, "10.10.0.2")).See(1, Frames.Udp("10.10.0.1", "10.10.0.7", 53, 4000, Frames.Dns(2, "web", response: true)))
            .Expect();

    [Fact]
    public void A_UDP_health_check_is_no_malformed_query() =>
        new Traffic().See(0, Frames.Udp("10.10.0.5", "10.10.0.1", 4000, 53, [])).Expect();

    [Fact]
    public void A_point_may_be_renamed_before_the_answer() =>
        new Traffic(isLive: true).See(0, Query(1), "ve1234").See(30, Answer(1, null), "web1").Until(9000).Expect();

    [Fact]
    public void A_quick_retry_just_before_the_end_proves_nothing() => new Traffic().See(0, Query(1)).See(300, Query(1)).Expect();

    [Fact]
    public void A_service_that_is_created_again_changes_its_answer()
    {
        var cluster = History();
        cluster.Add(Registry with { Services = [Registry.Services[0] with { Id = "s2", Vip4 = IPAddress.Parse("10.10.0.3") }] },
            StartNs + 1000 * Ms, isCurrent: true);
        new Traffic(cluster: cluster).See(0, Answer(1, "10.10.0.2"), "a").See(900, Answer(2, null, "10.10.0.7"), "b")
            .See(1100, Answer(3, "10.10.0.3"), "a").See(1200, Answer(4, "10.10.0.2", "10.10.0.7"), "b").Expect();
    }

    private static byte[] Query(int id) => Frames.Udp("10.10.0.5", "10.10.0.1", 4000, 53, Frames.Dns(id, "web"));

    private static byte[] Answer(int id, string? address, string client = "10.10.0.5") =>
        Frames.Udp("10.10.0.1", client, 53, 4000, Frames.Dns(id, "web", address, address is null ? 3 : 0, response: true));
}
