using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel.Netlink;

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
        // Of another family it would be another underlay; of another network it may be there first after a start.
        Assert.Equal(new("node2", null), place.Look(Member(), Links(IPAddress.Parse("2001:db8::2")), () => IPAddress.Parse("2001:db8::2")));
        Assert.Equal(new("node2", null), place.Look(Member(), Links(Far), () => Far));
        _time.Advance(TimeSpan.FromSeconds(28));
        Assert.Equal(new("node2", Far), place.Look(Member(), Links(Far), () => Far));
        Assert.Equal(new("node2", null), place.Look(Member() with { Role = NodeRole.Manager }, Links(New), () => New));
    }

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
        var seen = place.Look(Member(), Links(host), () => New);
        return (seen.Name, seen.Address);
    }

    private static LinkAddress[] Links(params IPAddress[] addresses) =>
        [.. addresses.Select(address => new LinkAddress { Interface = 2, Address = address, PrefixLength = 24 })];
}
