using System.Net;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Dns;
using OverlayNet.Dns.Answer;

namespace OverlayNet.UnitTests.Dns;

/// <summary>Which names need not go to Docker's resolver.</summary>
public sealed class NeighbourTableTests
{
    private const string SwarmId = "x7k2m9q4w1e8r5t3y6u0i2o4p";
    private static readonly string LocalId = new('a', 64);
    private static readonly (IPAddress, int)[] Client = [(IPAddress.Parse("172.18.0.3"), 16)];
    private readonly NeighbourTable _table = new(TimeSpan.Zero, TimeProvider.System);

    [Theory]
    [InlineData("cache", false)]
    [InlineData("cache.my.net", false)]
    [InlineData("store.example", false)]
    [InlineData("9.0.18.172.in-addr.arpa", false)]
    [InlineData("9.0.19.172.in-addr.arpa", true)]
    [InlineData("cache.example", true)]
    public void A_bridge_has_only_the_names_of_its_containers(string name, bool isExcluded)
    {
        _table.Set(BridgeNeighbours.Of([Cache(LocalId)], _ => false));

        Assert.Equal(isExcluded, _table.Excludes(DnsName.Encode(name), Client));
    }

    [Fact]
    public void Any_name_may_exist_on_a_Swarm_network_and_before_Docker_has_answered()
    {
        var name = DnsName.Encode("tasks.api");
        Assert.False(_table.Excludes(name, Client));

        _table.Set(BridgeNeighbours.Of([Cache(SwarmId)], _ => false));

        Assert.False(_table.Excludes(name, Client));
        Assert.True(_table.Excludes(name, [(IPAddress.Parse("172.19.0.3"), 16)]));
    }

    private static DockerContainer Cache(string networkId) => new()
    {
        Name = "/cache",
        State = new() { Running = true },
        NetworkSettings = new()
        {
            Networks = new() { ["my.net"] = new() { NetworkID = networkId, IPAddress = "172.18.0.2", Aliases = ["store.example"] } },
        },
    };
}
