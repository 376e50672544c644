using System.Globalization;
using OverlayNet.Contracts;
using static OverlayNet.UnitTests.Tools.Capture.Traffic;

namespace OverlayNet.UnitTests.Tools.Capture;

public sealed class VrrpFindingTests
{
    private const string TwoMasters = "error vrrp.two-masters VRID 51";

    /// <param name="advertisements">Each as milliseconds:host:priority.</param>
    [Theory]
    [InlineData("0:1:150 1000:1:150 4610:3:100 4615:2:100 5610:3:100 6610:3:100 7610:3:100")]
    [InlineData("0:2:100 1000:2:100 1500:1:150 2000:2:100 2500:1:150 3500:1:150 4500:1:150")]
    [InlineData("0:1:150 1000:1:150 4600:2:100 5600:2:100 6000:1:150 7000:1:150 8000:1:150")]
    [InlineData("0:1:150 500:1:0 600:2:100 1600:2:100 1700:1:150 2700:1:150 2800:1:0 2900:2:100 3900:2:100")]
    public void Elections_preemptions_and_returns_are_clean(string advertisements)
    {
        var traffic = new Traffic();
        foreach (var parts in advertisements.Split(' ')
            .Select(one => one.Split(':').Select(part => int.Parse(part, CultureInfo.InvariantCulture)).ToList()))
            traffic.See(parts[0], Frames.Vrrp($"192.0.2.{parts[1]}", 51, (byte)parts[2]), "a")
                .See(parts[0] + 0.1, Frames.Vrrp($"192.0.2.{parts[1]}", 51, (byte)parts[2]), "b");
        traffic.Expect();
    }

    [Theory]
    [InlineData(10, 20)]
    [InlineData(10, 10)]
    public void A_VRID_counts_per_VLAN(int one, int other) =>
        Both(Frames.Tagged(one, Frames.Vrrp("192.0.2.1", 51, 200)), Frames.Tagged(other, Frames.Vrrp("192.0.2.2", 51, 100)))
            .Expect(one == other ? [$"{TwoMasters} in VLAN 10"] : []);

    [Fact]
    public void A_VRID_counts_per_family_and_interface()
    {
        Both(Frames.Vrrp("192.0.2.1", 51, 200), Frames.Vrrp("fe80::2", 51, 100, address: "fe80::5")).Expect();
        Both(Frames.Vrrp("192.0.2.1", 51, 200), Frames.Vrrp("203.0.113.2", 51, 100, address: "203.0.113.100"), "eth1").Expect();
    }

    [Fact]
    public void Masters_that_cannot_hear_each_other_are_found_in_two_captures_and_by_unicast()
    {
        Both(Frames.Vrrp("192.0.2.1", 51, 200), Frames.Vrrp("192.0.2.2", 51, 100), "node2").Expect(TwoMasters);
        Both(Frames.Vrrp2("192.0.2.1", 200, destination: "192.0.2.2", hopLimit: 254),
            Frames.Vrrp2("192.0.2.2", 100, destination: "192.0.2.1"))
            .Expect(TwoMasters);
    }

    [Fact]
    public void Different_passwords_are_named_as_the_cause_and_never_shown()
    {
        var traffic = Both(Frames.Vrrp2("192.0.2.1", 200, "secret"), Frames.Vrrp2("192.0.2.2", 100, "other"));
        traffic.Expect(TwoMasters);
        Assert.Contains("passwords differ", traffic.Findings[0].Message, StringComparison.Ordinal);
        Assert.DoesNotContain("secret", traffic.Findings[0].ToString(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("secret", true)]
    [InlineData("other", false)]
    [InlineData("", false)]
    public void A_password_is_compared_with_the_floating_VIPs(string sent, bool isRight)
    {
        var vip = new FloatingVip
        {
            Id = "v",
            Name = "front",
            Addresses = ["192.0.2.100/24"],
            Vrid = 51,
            Interface = "eth0",
            Mode = FloatingVipMode.Vrrp,
            Version = 2,
            AuthPass = "secret",
        };
        new Traffic().See(0, Frames.Vrrp2("192.0.2.9", 100, sent)).Expect();
        new Traffic(cluster: History(Registry with { Vips = [vip] })).See(0, Frames.Vrrp2("192.0.2.9", 100, sent))
            .Expect(isRight ? [] : ["error vrrp.packet VRID 51 from 192.0.2.9"]);
    }

    [Theory]
    [InlineData(null, true)]
    [InlineData("src host 192.0.2.1", false)]
    [InlineData("not host 192.0.2.2", false)]
    [InlineData("ip[22] = 200", false)]
    public void A_gap_needs_a_capture_that_would_show_another_master(string? filter, bool isGap) =>
        new Traffic(filter).See(0, Frames.Vrrp("192.0.2.1", 51, 200)).See(9000, Frames.Vrrp("192.0.2.1", 51, 200))
            .Expect($"{(isGap ? "warning vrrp.gap" : "info capture.incomplete")} VRID 51 from 192.0.2.1");

    [Theory]
    [InlineData(200, true)]
    [InlineData(0, false)]
    public void A_master_that_falls_silent_for_good_is_a_gap_unless_it_has_released(byte lastPriority, bool isGap) => new Traffic()
        .See(0, Frames.Vrrp("192.0.2.1", 51, 200)).See(1000, Frames.Vrrp("192.0.2.1", 51, lastPriority)).Until(9000)
        .Expect(isGap ? ["warning vrrp.gap VRID 51 from 192.0.2.1"] : []);

    [Fact]
    public void The_captures_own_interruption_is_no_gap()
    {
        var traffic = new Traffic(isLive: true).See(0, Frames.Vrrp("192.0.2.1", 51, 200));
        traffic.Origin.InterruptedNs = StartNs + 8000 * Ms;
        traffic.See(9000, Frames.Vrrp("192.0.2.1", 51, 200)).Expect();
    }

    [Fact]
    public void Two_containers_that_answer_for_one_address_at_their_own_ports_are_two_owners() => new Traffic(isLive: true)
        .See(0, Frames.Arp(2, Frames.MacA, "10.10.0.6", "10.10.0.5"), "web1")
        .See(1, Frames.Arp(2, Frames.MacB, "10.10.0.6", "10.10.0.5"), "web2")
        .Expect("error address.two-owners 10.10.0.6");

    [Fact]
    public void Masters_with_different_passwords_that_take_turns_are_two_masters() => new Traffic()
        .See(0, Frames.Vrrp2("192.0.2.1", 100, "secret")).See(1000, Frames.Vrrp2("192.0.2.2", 90, "other")).Expect(TwoMasters);

    [Fact]
    public void Two_nodes_that_answer_one_request_are_two_owners()
    {
        byte[] Answer(OverlayNet.Kernel.MacAddress mac) => [2, 0, 0, 0, 0, 7, .. Frames.Arp(2, mac, "192.0.2.100", "192.0.2.7")[6..]];
        new Traffic(isLive: true).See(0, Answer(Frames.MacA), "node1:underlay").See(1, Answer(Frames.MacB), "node2:underlay")
            .Expect("error address.two-owners 192.0.2.100");
    }

    [Fact]
    public void A_change_to_unicast_is_no_gap()
    {
        var vip = new FloatingVip { Id = "v", Name = "front", Addresses = ["192.0.2.100/24"], Vrid = 51, Interface = "e", Unicast = true };
        new Traffic(cluster: History(Registry with { Vips = [vip] })).See(0, Frames.Vrrp("192.0.2.1", 51, 200))
            .See(1000, Frames.Vrrp("192.0.2.1", 51, 200)).Until(9000).Expect("info capture.incomplete VRID 51 from 192.0.2.1");
    }

    [Fact]
    public void A_failover_and_its_return_are_not_two_owners_of_the_address()
    {
        var traffic = new Traffic();
        foreach (var (index, mac) in new[] { Frames.MacA, Frames.MacB, Frames.MacA }.Index())
            traffic.See(index * 2000, Frames.Arp(1, mac, "192.0.2.100", "192.0.2.100"))
                .See(index * 2000 + 1, Frames.Arp(2, mac, "192.0.2.100", "192.0.2.7"));
        traffic.Expect();
    }

    private static Traffic Both(byte[] one, byte[] other, string otherPoint = "underlay")
    {
        var traffic = new Traffic();
        for (var second = 0; second < 5; second++)
            traffic.See(second * 1000, one).See(second * 1000 + 5, other, otherPoint);
        return traffic;
    }
}
