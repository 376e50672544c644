using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.UnitTests.Daemon.Federation;

public sealed class OfferTests
{
    [Fact]
    public void One_wrong_value_spoils_a_peers_whole_offer()
    {
        using var authority = CertificateAuthority.Create("cluster", TimeProvider.System);
        var key = new TunnelKey(1, Convert.ToBase64String(new byte[32]), 7374);
        var node = new PeerNode("0123456789abcdef", "node1", 1, IPAddress.Parse("2001:db8::1"), new() { Active = key }, false, [new(1, 7)]);
        var export = new PeerExport("app/web", 2, 7, true, true, ["80/tcp"]);
        var site = new PeerSite(authority.CertificatePem, ["192.0.2.1:7373"], [node], [export]);
        var offer = new PeerOffer(site, [new("app/web", [new(1, 1)], false)]);
        Offers.Check(offer);

        PeerNode[] nodes =
        [
            node with { Number = 1024 }, node with { Name = "a b" }, node with { Address = IPAddress.IPv6Loopback },
            node with { Networks = [new(1, 1 << 24)] }, node with { Tunnel = new() { Active = key with { PublicKey = "short" } } },
        ];
        PeerExport[] exports = [export with { Name = "web" }, export with { Number = 0 }, export with { Ports = ["22:80"] }];
        PeerSite[] sites =
        [
            site with { Authorities = "" }, site with { Managers = [] }, site with { Managers = ["127.0.0.1:7373"] },
            site with { Nodes = [node, node] }, .. nodes.Select(wrong => site with { Nodes = [wrong] }),
            .. exports.Select(wrong => site with { Exports = [wrong] }),
        ];
        Assert.All([.. sites.Select(wrong => offer with { Site = wrong }), new PeerOffer(site, [new("app/web", [new(1, -1)], false)])],
            wrong => Assert.Equal(400, Assert.Throws<RegistryException>(() => Offers.Check(wrong)).Status));
    }
}
