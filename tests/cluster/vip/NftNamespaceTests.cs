using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers.Nft;

namespace OverlayNet.ClusterTests.Vip;

public sealed class NftNamespaceTests
{
    [Fact]
    public void Tracking_older_connections_is_repeated_until_it_succeeds() => NetworkNamespace.RunInNew(() =>
    {
        using var closer = new BackgroundCloser();
        var container = new NftNamespace("/proc/thread-self/ns/net", isNetwork: false, closer);
        var image = new NftImage(NfFamily.IPv4, 7, null);
        image.Update(NetworkWith(2));
        List<NftImage> tracked = [];

        container.Sync([image], observe: false, isResync: true);
        Assert.Throws<KernelException>(() => container.PrepareTracking((_, _) => throw new KernelException("add conntrack entries", 12)));
        for (var resync = 0; resync < 2; resync++)
        {
            container.Sync([image], observe: false, isResync: true);
            container.PrepareTracking((_, added) => tracked.AddRange(added));
        }

        Assert.Same(image, Assert.Single(tracked));
    });

    [Theory]
    [InlineData(4, false)]
    [InlineData(2, true)]
    public void Damage_is_repaired_by_the_next_resync_or_by_a_change_that_does_not_fit_it(int damaged, bool isRepairedAtOnce) =>
        NetworkNamespace.RunInNew(() =>
        {
            using var closer = new BackgroundCloser();
            var container = new NftNamespace("/proc/thread-self/ns/net", isNetwork: false, closer);
            var (image, other) = (new NftImage(NfFamily.IPv4, 7, null), new NftImage(NfFamily.IPv4, 7, null));
            image.Update(NetworkWith(2, 3, 4));
            container.Sync([image], observe: false, isResync: true);
            other.Update(NetworkWith([.. new[] { 2, 3, 4 }.Except([damaged])]));
            new NftNamespace(container.Path, isNetwork: false, closer).Sync([other], observe: false, isResync: true);

            image.Update(NetworkWith(3, 4));
            var change = container.Sync([image], observe: false, isResync: false);
            var resync = container.Sync([image], observe: false, isResync: true);

            Assert.Equal(isRepairedAtOnce ? 0 : 1, change.Updated.Count);
            Assert.Equal(isRepairedAtOnce ? [] : [true], resync.Changes.Select(one => one.Repaired));
            var observer = new NftNamespace(container.Path, isNetwork: false, closer);
            Assert.Equal(0, observer.Sync([image], observe: true, isResync: true).Written);
        });

    /// <param name="hosts">The last bytes of the service VIPs.</param>
    private static VipNetwork NetworkWith(params int[] hosts) => new()
    {
        Id = "app",
        Name = "app",
        Vni = 7,
        Netns = "",
        Subnet4 = IPNetwork.Parse("10.5.0.0/24"),
        Services =
            [.. hosts.Select(n => new VipService { Id = $"s{n}", Name = $"s{n}", Addresses = [IPAddress.Parse($"10.5.0.{n}")] })],
    };
}
