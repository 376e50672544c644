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
        image.Update(new VipNetwork
        {
            Id = "app",
            Name = "app",
            Vni = 7,
            Netns = "",
            Subnet4 = IPNetwork.Parse("10.5.0.0/24"),
            Services = [new VipService { Id = "web", Name = "web", Addresses = [IPAddress.Parse("10.5.0.2")] }],
        });
        List<NftImage> tracked = [];

        container.Sync([image], observe: false);
        Assert.Throws<KernelException>(() => container.PrepareTracking((_, _) => throw new KernelException("add conntrack entries", 12)));
        for (var resync = 0; resync < 2; resync++)
        {
            container.Sync([image], observe: false);
            container.PrepareTracking((_, added) => tracked.AddRange(added));
        }

        Assert.Same(image, Assert.Single(tracked));
    });
}
