using OverlayNet.TestHarness.Failover;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.ClusterTests.Vrrp;

/// <summary>What others do to the interface under a running virtual router: DHCP, a bond, a network manager.</summary>
[Collection(Alone.Name)]
public sealed class ChangingInterfaceTests
{
    private static VrrpConfig Config(byte priority) => new()
    {
        VirtualRouterId = 51,
        Priority = priority,
        AdvertisementIntervalCs = 10,
        Addresses = [VirtualAddress.Parse("10.77.0.100/24")],
    };

    [Fact]
    public void The_active_router_follows_its_address_and_mac_and_keeps_the_virtual_address()
    {
        using var lan = new VrrpLan(2);
        var (active, backup) = (lan[1], lan[2]);
        active.Run("sysctl", "-qw", "net.ipv4.conf.eth0.promote_secondaries=1");
        active.Start(Config(150));
        lan.Await("it owns the address", () => active.Has("10.77.0.100"));
        backup.Start(Config(100));
        lan.Await("the other one follows", () => backup.Runner!.Routers[0].ActiveRouter is not null);

        // Another address from DHCP, added before the old one goes; the virtual one is in the same subnet and must not be taken for it.
        active.Run("ip", "addr", "add", "10.77.0.31/24", "dev", "eth0");
        active.Run("ip", "addr", "del", "10.77.0.1/24", "dev", "eth0");
        active.Runner!.Look();
        lan.Await("the other one hears it from its new address", () => $"{backup.Runner!.Routers[0].ActiveRouter?.Source}" == "10.77.0.31");

        active.Run("ip", "addr", "del", "10.77.0.100/24", "dev", "eth0");
        active.Runner.Look();
        lan.Await("it is put back", () => active.Has("10.77.0.100"));
        // The address is there a moment before it is said.
        lan.Await("it says that somebody took it",
            () => active.Said.Any(output => output is VrrpOutput.Alarm { Kind: VrrpAlarm.AddressesRemoved }));

        backup.Run("busybox", "ping", "-c", "1", "-W", "2", "10.77.0.100");
        active.Run("ip", "link", "set", "eth0", "address", "02:00:00:00:77:01");
        active.Runner.Look();
        lan.Await("the neighbours hear the new MAC address",
            () => backup.Run("ip", "neigh", "show", "10.77.0.100").Contains("02:00:00:00:77:01", StringComparison.Ordinal));
        Assert.Equal(VrrpState.Active, active.Runner.Routers[0].State);
        Assert.Equal(VrrpState.Backup, backup.Runner!.Routers[0].State);
    }

    [Fact]
    public void Without_an_address_of_its_own_it_leaves_and_comes_back_with_the_next_one()
    {
        using var lan = new VrrpLan(2);
        lan[1].Start(Config(150));
        lan.Await("it owns the address", () => lan[1].Has("10.77.0.100"));
        lan[2].Start(Config(100));
        lan[1].Run("ip", "-4", "addr", "flush", "dev", "eth0");
        lan.Await("the other one has it", () =>
        {
            lan[1].Runner!.Look();
            return lan[2].Has("10.77.0.100") && !lan[1].Has("10.77.0.100");
        });
        lan[1].Run("ip", "addr", "add", "10.77.0.1/24", "dev", "eth0");
        lan.Await("it has it again", () =>
        {
            lan[1].Runner!.Look();
            return lan[1].Has("10.77.0.100") && !lan[2].Has("10.77.0.100");
        });
    }
}
