using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Registry;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Federation;

public sealed class PeerNumberTests
{
    private static readonly NodeTunnel Tunnel = new() { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) };
    private static readonly Peer West = new() { Id = "p", Name = "west", Allow = "", SecretHash = "", Site = new("", [], [], []) };

    [Fact]
    public void A_number_that_the_peer_still_uses_is_skipped_however_many_exports_follow()
    {
        var peer = Assign(West, "web");
        var held = peer.Numbers["web"];
        peer = peer with { Site = peer.Site with { Usage = new([held], new Dictionary<string, int>(), []) } };

        var given = Enumerable.Range(0, 2 * PeeringRules.MaxNumbers).Select(i => (peer = Assign(peer, $"s{i}")).Numbers[$"s{i}"]).ToList();

        Assert.DoesNotContain(held, given);
        // All others except the network's are used again.
        Assert.Equal(PeeringRules.MaxNumbers - 2, given.Distinct().Count());
    }

    [Fact]
    public void The_number_of_the_last_export_is_not_given_to_the_next_one()
    {
        var first = Assign(West, "web");

        Assert.DoesNotContain(Assign(Assign(first), "billing").Numbers["billing"], first.Numbers.Values);
    }

    [Fact]
    public void While_the_peer_is_away_exports_end_but_new_ones_wait()
    {
        var before = Assign(West, "shop", "web");

        var after = PeerNumbers.Assign(Exporting("shop", "billing"), before, isUsageCurrent: false, _ => true);

        Assert.Equal(before.Numbers.Where(entry => entry.Key != "web").ToDictionary(), after.Numbers);
    }

    [Fact]
    public void A_node_that_may_have_the_addresses_of_an_earlier_peering_is_not_offered() =>
        Assert.Equal([NodeA], PeerNumbers.Assign(Exporting("web"), West, true, node => node == NodeA).NodeNumbers.Keys);

    [Fact]
    public void A_node_that_returns_gets_its_number_back_and_no_other_node_gets_it_meanwhile()
    {
        var first = PeerNumbers.Assign(Exporting("web"), West, true, node => node == NodeB);
        var idle = Assign(first);
        var other = PeerNumbers.Assign(Exporting("web"), idle, true, node => node == NodeA);

        var both = Assign(other, "web");

        Assert.Empty(idle.NodeNumbers);
        Assert.Equal((1, 1, 2, null), (first.NodeNumbers[NodeB], both.NodeNumbers[NodeB], both.NodeNumbers[NodeA], both.IdleNodeNumbers));
    }

    [Fact]
    public void A_node_that_is_away_is_offered_for_its_earlier_exports_but_for_no_new_one_until_it_has_applied_it()
    {
        string[] ids = ["web", "db", "cache"];
        var snapshot = Snapshot.From(Exporting(ids).ToContract() with
        {
            Endpoints = [Own(NodeB, 3), .. ids.Select((id, place) => Endpoint(id, NodeB, 11 + place, EndpointState.Healthy, id))],
        });
        Peer Next(Peer known, int exports, bool isAway, bool hasApplied) =>
            PeerNumbers.WithMissed(snapshot, known, Assign(known, ids[..exports]), node => isAway && node == NodeB, _ => hasApplied);
        IEnumerable<string> Served(Peer peer) => Offers.For(snapshot, peer, "", default, null).Services
            .Where(service => service.Servers.Count > 0).Select(service => service.Export.Split('/')[1]).Order(StringComparer.Ordinal);

        var away = Next(Next(West, 1, isAway: false, hasApplied: false), 2, isAway: true, hasApplied: false);
        var back = Next(away, 3, isAway: false, hasApplied: false);
        var current = Next(back, 3, isAway: false, hasApplied: true);

        Assert.Equal(["web"], Served(away));
        Assert.Equal(["web"], Served(back));
        Assert.Equal(back, Next(back, 3, isAway: true, hasApplied: false));
        Assert.Equal(["cache", "db", "web"], Served(current));
        Assert.Null(current.MissedNumbers);
    }

    [Fact]
    public void Usage_has_current_and_ended_exports_and_names_lagging_nodes_only_during_a_rotation()
    {
        var node = new PeerNode("n", "n", 1, IPAddress.Loopback, Tunnel, false, []);
        var peer = West with { EndedExports = [3], Site = new("", [], [node], [new("app/web", 5, 7, true, true, [])]) };
        var rotating = node with { Tunnel = Tunnel with { Standby = Tunnel.Active with { Generation = 2 } } };

        var (calm, busy) = (PeerNumbers.Usage(peer, [NodeB]),
            PeerNumbers.Usage(peer with { Site = peer.Site with { Nodes = [rotating] } }, [NodeB]));

        Assert.Equal([3, 5], calm.Exports);
        Assert.Empty(calm.Behind);
        Assert.Equal((NodeB, 1), (Assert.Single(busy.Behind), busy.Rotations["n"]));
    }

    [Fact]
    public void A_proof_of_CAs_holds_only_for_its_secret_cluster_nonce_and_CAs()
    {
        var answer = PeerTrust.Answer("secret", "west", "nonce", "CAs");

        Assert.True(PeerTrust.IsGenuine(answer, "secret", "west", "nonce"));
        Assert.False(PeerTrust.IsGenuine(answer, "other", "west", "nonce"));
        Assert.False(PeerTrust.IsGenuine(answer, "secret", "east", "nonce"));
        Assert.False(PeerTrust.IsGenuine(answer, "secret", "west", "other"));
        Assert.False(PeerTrust.IsGenuine(answer with { Authorities = "other" }, "secret", "west", "nonce"));
    }

    private static Peer Assign(Peer peer, params string[] exports) => PeerNumbers.Assign(Exporting(exports), peer, true, _ => true);

    private static Snapshot Exporting(params string[] ids)
    {
        var all = With([Own(NodeA, 2), Own(NodeB, 3)],
            services: ids.Select(id => Service() with { Id = id, Name = id, Peering = new() { ExportedTo = ["west"] } })).ToContract();
        return Snapshot.From(
            all with { Nodes = [.. all.Nodes.Select(node => node with { Features = [NodeTunnel.Feature], Tunnel = Tunnel })] });
    }
}
