using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.UnitTests.Daemon.Sync;

/// <summary>Which name and address a node has, by its configuration and its host.</summary>
public sealed class OwnPlaceTests : IDisposable
{
    private static readonly IPAddress Old = IPAddress.Parse("192.0.2.2"),
        New = IPAddress.Parse("192.0.2.22"), Far = IPAddress.Parse("198.51.100.7");
    private readonly TempDirectory _state = new();
    private readonly ManualTime _time = new();

    public OwnPlaceTests() => Directory.CreateDirectory(_state.File("identity"));

    public void Dispose() => _state.Dispose();

    [Fact]
    public void An_address_that_the_configuration_names_anew_is_taken_as_soon_as_the_host_has_it()
    {
        Settled("node2", Old);
        var place = Place("node2", New);
        Assert.Equal(("node2", Old), Look(place, Old));
        Assert.Equal("node.address is 192.0.2.22", place.Unmet(Member()));
        Assert.Equal(("node2", New), Look(place, Old, New));
        Assert.Equal(("node2", New), Look(place, New));
        place.Settle(Member());
        // Not yet settled: the next run knows it still.
        Assert.Equal(("node2", New), Look(Place("node2", New), Old, New));
        place.Settle(Member() with { Address = New });
        Assert.Null(Place("node2", New).Unmet(Member() with { Address = New }));
    }

    [Fact]
    public void What_join_was_given_stays_although_the_configuration_says_something_else()
    {
        Settled("host", New);
        Assert.Equal(("node2", Old), Look(Place("host", New), Old, New));
        Assert.Equal(("renamed", Old), Look(Place("renamed", New), Old, New));
    }

    [Fact]
    public void Without_a_configured_address_the_hosts_own_is_followed_once_the_old_one_is_gone_for_good()
    {
        Settled("node2", null);
        var place = Place("node2", null);
        Assert.Equal(("node2", null), Look(place, New));
        Assert.Equal(("node2", Old), Look(place, Old, New));
        Assert.Equal(("node2", null), Look(place, New));
        _time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(("node2", New), Look(place, New));
        // Of another family it would be another underlay; of another subnet it may be there first after a start.
        Assert.Null(AddressWith(place, Member(), Link("2001:db8::2/64")));
        Assert.Null(AddressWith(place, Member(), Link($"{Far}/24")));
        _time.Advance(TimeSpan.FromSeconds(28));
        Assert.Equal(Far, AddressWith(place, Member(), Link($"{Far}/24")));
        Assert.Null(AddressWith(place, Member() with { Role = NodeRole.Manager }, Link($"{New}/24")));
    }

    [Theory]
    [InlineData("10.8.0.2/24", "10.8.0.9/24", "eth0", true)]
    [InlineData("10.8.0.2/24", "10.9.0.2/24", "wg0", true)]
    [InlineData("10.8.0.2/24", "203.0.113.2/24", "eth0", false)]
    [InlineData("10.8.0.2/24", "10.1.0.2/8", "eth0", false)]
    [InlineData("10.8.0.2/8", "10.1.0.2/24", "eth0", false)]
    [InlineData("10.8.0.2/24", "169.254.7.7/16", "wg0", false)]
    [InlineData("fd00:8::2/64", "fd00:8::9/64", "eth0", true)]
    [InlineData("fd00:8::2/128", "fd00:9::2/128", "wg0", true)]
    [InlineData("fd00:8::2/64", "2001:db8::2/64", "eth0", false)]
    [InlineData("fd00:8::2/64", "fe80::2/64", "wg0", false)]
    public void A_worker_moves_only_within_its_subnet_or_its_interface_also_after_a_reboot(string old, string next, string on, bool moves)
    {
        var (member, running) = (Member() with { Address = Link(old).Address }, Place("node2", null));
        AddressWith(running, member, Link(old), "wg0");
        running.Settle(member);
        // The index is no help: after a reboot another interface has it.
        foreach (var place in new[] { running, Place("node2", null) })
        {
            Assert.Null(AddressWith(place, member, Link(next), on));
            _time.Advance(TimeSpan.FromHours(1));
            Assert.Equal(moves ? Link(next).Address : null, AddressWith(place, member, Link(next), on));
        }
    }

    [Fact]
    public void A_worker_that_has_never_seen_its_address_moves_only_within_the_subnet_and_not_to_a_floating_vip()
    {
        var place = Place("node2", null);
        Assert.Null(AddressWith(place, Member(), Link($"{Far}/24")));
        _time.Advance(TimeSpan.FromHours(1));
        Assert.Null(AddressWith(place, Member(), Link($"{Far}/24")));
        Assert.Null(AddressWith(place, Member(), Link($"{New}/24") with { Protocol = VrrpInterface.VirtualProtocol }));
        Assert.Equal(New, AddressWith(place, Member(), Link($"{New}/24")));
    }

    private static IPAddress? AddressWith(OwnPlace place, Membership member, LinkAddress only, string on = "eth0") =>
        place.Look(member, [only], _ => on, () => only.Address).Address;

    private static LinkAddress Link(string text) => new()
    {
        Interface = 2,
        Address = VirtualAddress.Parse(text).Address,
        PrefixLength = VirtualAddress.Parse(text).PrefixLength,
    };

    private static Membership Member() => new()
    {
        NodeId = "id",
        NodeName = "node2",
        ClusterId = "c",
        ClusterDomain = "d",
        Dc = "dc1",
        Role = NodeRole.Worker,
        Address = Old,
    };

    private OwnPlace Place(string name, IPAddress? address) => new(_state.Path, name, address, _time);

    private void Settled(string name, IPAddress? address) => Place(name, address).Settle(Member());

    private static (string, IPAddress?) Look(OwnPlace place, params IPAddress[] host)
    {
        var seen = place.Look(Member(), Links(host), _ => "eth0", () => New);
        return (seen.Name, seen.Address);
    }

    private static LinkAddress[] Links(params IPAddress[] addresses) =>
        [.. addresses.Select(address => new LinkAddress { Interface = 2, Address = address, PrefixLength = 24 })];
}
