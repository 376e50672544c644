using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Federation;

public sealed class OfferTests
{
    [Fact]
    public void An_offer_made_from_the_last_one_says_what_a_fresh_one_says()
    {
        string[] ids = ["s0", "s1", "s2"];
        var tunnel = new NodeTunnel { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) };
        var start = With([Own(NodeA, 2), Own(NodeB, 3)],
            services: ids.Select(id => Service() with { Id = id, Name = id, Peering = new() { ExportedTo = ["west"] } })).ToContract();
        var snapshot = Snapshot.From(
            start with { Nodes = [.. start.Nodes.Select(node => node with { Features = [NodeTunnel.Feature], Tunnel = tunnel })] });
        var peer = PeerNumbers.Assign(snapshot,
            new Peer { Id = "p", Name = "west", Allow = "", SecretHash = "", Site = new("", [], [], []) }, true, _ => true);
        var (random, reused) = (new Random(1), 0);
        var offer = Offers.For(snapshot, peer, "", default, null);
        for (var step = 0; step < 300; step++)
        {
            var (host, state) = (random.Next(11, 17), OneOf(Enum.GetValues<EndpointState>()));
            RegistryChange change = random.Next(6) switch
            {
                0 => new() { DeletedKind = Kinds.Endpoint, DeletedId = $"e{host}" },
                1 => new() { Node = snapshot.Nodes[NodeA] with { Availability = OneOf(Enum.GetValues<NodeAvailability>()) } },
                _ => new() { Endpoint = Endpoint($"e{host}", OneOf(NodeA, NodeB), host, state, OneOf(ids)) },
            };
            var last = (snapshot, offer);
            snapshot = snapshot.Apply(new WatchMessage { Revision = snapshot.Revision + 1, Changes = [change] });
            offer = Offers.For(snapshot, peer, "", default, last);

            Assert.Equal(Said(Offers.For(snapshot, peer, "", default, null)), Said(offer));
            reused += offer.Services.Intersect(last.offer.Services).Count(service => service.Servers.Count > 0);
        }
        Assert.NotEqual(0, reused);

        T OneOf<T>(params T[] choices) => choices[random.Next(choices.Length)];

        static IEnumerable<string> Said(PeerOffer offer) =>
            offer.Services.Select(service => $"{service} {string.Join(' ', service.Servers)}");
    }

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
