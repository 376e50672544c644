using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Federation;

/// <summary>A registry of three nodes with the peer west, whose offers the tests make.</summary>
public sealed class PeeredRegistryTests : IAsyncLifetime
{
    private const string West = "0123456789ab";
    private static readonly PeerExport Web = new("net/web", 2, 7, true, true, ["80/tcp"]);
    private RegistryFixture _fixture = null!;

    private ClusterRegistry Registry => _fixture.Registry;

    private Snapshot Now => Registry.Current;

    private Peer Peer => Now.Peers[West];

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync(nodes: 3);
        await BeatAsync(1, 2, 3);
        var secret = PeerSecrets.New();
        await Registry.Peers.AddAsync(
            new Peer { Id = West, Name = "west", Allow = "read", SecretHash = PeerSecrets.Hash(secret), Site = new("", [], [], []) },
            secret, null, "local", default);
        await _fixture.NetworkAsync();
        await OfferAsync(Web);
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task An_import_follows_the_ports_affinity_and_hash_of_its_export_in_both_directions()
    {
        await CreateAsync(new() { Name = "far", Network = "net", Import = "west:net/web" });

        await OfferAsync(Web with { Ports = ["admin=8080/tcp", "53/udp"], AffinitySeconds = 60, Scheduler = "mh" });
        Assert.Equal(("admin=8080 53/udp", 60, "mh"), Settings("far"));
        var exported = WantedObjects.Of(Now, Find("far"));
        Assert.Equal((null, 0, null), (exported.Ports, exported.AffinitySeconds, exported.Scheduler));

        await OfferAsync();
        await OfferAsync(Web with { Ports = [] });
        Assert.Equal(("", 0, "wrr"), Settings("far"));
        var revision = Now.Revision;
        await OfferAsync(Web with { Ports = [] });
        Assert.Equal(revision, Now.Revision);
    }

    [Fact]
    public async Task An_import_keeps_its_own_settings_and_doctor_names_a_port_that_the_export_has_lost()
    {
        await CreateAsync(new() { Name = "far", Network = "net", Import = "west:net/web", Ports = ["8000:80"], AffinitySeconds = 5 });

        await OfferAsync(Web with { Ports = ["8080/tcp"], AffinitySeconds = 60 });

        Assert.Equal(("8000:80", 5, "wrr"), Settings("far"));
        Assert.Contains("on port 80/tcp", Assert.Single(PeerFindings.OfPorts(Now)).Message, StringComparison.Ordinal);
        Assert.Empty(Find("far").Peering!.Remotes[0].Servers);
        await Registry.Services.UpdateAsync("far", null, new ServiceUpdateRequest { Ports = [], AffinitySeconds = 0 });
        Assert.Equal(("8080", 60, "wrr"), Settings("far"));
    }

    [Theory]
    [InlineData("80", "8080")]
    [InlineData("81", "81")]
    public void An_import_of_an_earlier_release_follows_if_it_has_the_ports_of_its_export(string stored, string expected)
    {
        var old = TestRegistry.Service() with { Ports = PortSpecs.Parse([stored], default), Peering = new() { Imported = true } };

        var followed = ImportSettings.Follow(ImportSettings.Follow(old, Web), Web with { Ports = ["8080/tcp"] });

        Assert.Equal(expected, Assert.Single(followed.Ports).Spec());
    }

    [Theory]
    [InlineData("8000:8080", "west")]
    [InlineData("80/udp", "nearest")]
    public async Task A_failover_to_other_ports_is_refused(string port, string to)
    {
        var create = await Assert.ThrowsAsync<RegistryException>(
            () => CreateAsync(new() { Name = "web", Network = "net", Ports = [port], Failover = to }));
        await CreateAsync(new() { Name = "web", Network = "net", Ports = ["8000:80"], Failover = to });
        var update = await Assert.ThrowsAsync<RegistryException>(
            () => Registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { Ports = [port] }));

        Assert.Equal(("failover-ports", "failover-ports"), (create.Error.Code, update.Error.Code));
    }

    [Fact]
    public async Task A_failover_never_leads_a_named_port_to_another_one()
    {
        var request = new ServiceCreateRequest { Name = "web", Network = "net", Ports = ["http=80", "admin=81", "82"], Failover = "west" };
        var swapped = Web with { Ports = ["http=81/tcp", "admin=80/tcp", "82/tcp"] };
        await OfferAsync(swapped);
        Assert.Equal("failover-ports", (await Assert.ThrowsAsync<RegistryException>(() => CreateAsync(request))).Error.Code);
        var alike = Web with { Ports = ["www=80/tcp", "81/tcp", "82/tcp"] };
        await OfferAsync(alike);
        await CreateAsync(request);
        await OfferAsync(alike);
        Assert.NotEmpty(Find("web").Peering!.Remotes[0].Servers);

        await OfferAsync(swapped);

        Assert.Empty(Find("web").Peering!.Remotes[0].Servers);
        Assert.Contains("http=80/tcp", Assert.Single(PeerFindings.OfPorts(Now)).Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_import_keeps_its_own_settings_after_the_export_had_the_same_for_a_while()
    {
        await CreateAsync(new() { Name = "far", Network = "net", Import = "west:net/web" });
        await Registry.Services.UpdateAsync(
            "far", null, new ServiceUpdateRequest { Ports = ["81"], AffinitySeconds = 60, Scheduler = "sh" });

        await OfferAsync(Web with { Ports = ["81/tcp"], AffinitySeconds = 60, Scheduler = "sh" });
        await OfferAsync(Web with { Ports = ["81/tcp"], AffinitySeconds = 60, Scheduler = "sh" });
        await OfferAsync(Web);

        Assert.Equal(("81", 60, "sh"), Settings("far"));
    }

    [Fact]
    public async Task A_peer_that_changes_its_ports_gets_no_failover_and_blocks_no_other_update()
    {
        await CreateAsync(new() { Name = "web", Network = "net", Ports = ["80"], Failover = "west" });
        await OfferAsync(Web);
        Assert.NotEmpty(Find("web").Peering!.Remotes[0].Servers);

        await OfferAsync(Web with { Ports = ["8080/tcp"] });
        await Registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { DrainSeconds = 3 });

        Assert.Empty(Find("web").Peering!.Remotes[0].Servers);
        Assert.Single(PeerFindings.OfPorts(Now));
    }

    [Theory]
    [InlineData("west")]
    [InlineData("nearest")]
    public async Task A_failover_may_precede_the_peers_export_only_if_it_is_mutual(string to)
    {
        var request = new ServiceCreateRequest { Name = "shop", Network = "net", Ports = ["80"], Failover = to };

        Assert.Equal("not-exported", (await Assert.ThrowsAsync<RegistryException>(() => CreateAsync(request))).Error.Code);
        await CreateAsync(request with { Export = "west" });
        await OfferAsync(Web with { Name = "net/shop" });

        Assert.NotEmpty(Assert.Single(Find("shop").Peering!.Remotes).Servers);
    }

    [Fact]
    public async Task An_ended_export_stays_in_use_and_a_node_is_behind_until_it_has_applied_the_change()
    {
        var nodes = new Dictionary<string, int> { [RegistryFixture.Node(1).Id] = 1, [RegistryFixture.Node(2).Id] = 2 };
        await Registry.Peers.ChangeAsync(West, (_, peer) => peer with { NodeNumbers = nodes }, default);

        await OfferAsync();
        await BeatAsync(1);

        Assert.Equal([Web.Number], PeerNumbers.Usage(Peer, []).Exports);
        Assert.Equal([RegistryFixture.Node(2).Id], Registry.Peers.NodesBehind(Peer));
        await BeatAsync(2);
        // What the peer uses of ours changes nothing on our nodes.
        await Registry.Peers.TakeSiteAsync(West, Peer.Site with { Usage = new([9], new Dictionary<string, int>(), []) }, default);
        Assert.Empty(Registry.Peers.NodesBehind(Peer));
    }

    [Fact]
    public async Task Two_active_nodes_relay_an_exported_external_backend_for_as_long_as_it_is_exported()
    {
        var upkeep = new RelayUpkeep(Registry);
        async Task<List<string>> RelaysAsync()
        {
            await upkeep.RunOnceAsync(default);
            return [.. Now.Endpoints.Values.Where(one => one.Kind == EndpointKind.Node).Select(one => one.NodeId)];
        }
        await CreateAsync(new() { Name = "sql", Network = "net", Backends = ["192.0.2.200:5432"], Export = "west" });

        var first = await RelaysAsync();
        await Registry.Nodes.UpdateAsync(first[0], new NodeUpdateRequest { Availability = NodeAvailability.Drain });
        var second = await RelaysAsync();
        await Registry.Services.UpdateAsync("sql", null, new ServiceUpdateRequest { Export = "" });

        Assert.Equal((2, 2), (first.Count, second.Count));
        Assert.DoesNotContain(first[0], second);
        Assert.Empty(await RelaysAsync());
    }

    [Fact]
    public async Task A_renamed_data_centre_keeps_its_name_after_a_restart_and_cannot_take_that_of_a_peer()
    {
        Func<Task>[] refused =
        [
            () => Registry.DataCentres.RenameAsync(new("west"), "local", default),
            () => Registry.DataCentres.RenameAsync(new("all"), "local", default),
            () => Registry.DataCentres.RenameAsync(new("a b"), "local", default),
            () => Registry.DataCentres.RenameAsync(new("east", From: "nowhere"), "local", default),
            () => Registry.Nodes.RegisterAsync(RegistryFixture.Node(4) with { Dc = "west" }),
        ];
        var revision = Now.Revision;
        foreach (var request in refused)
            Assert.InRange((await Assert.ThrowsAsync<RegistryException>(request)).Status, 400, 409);
        Assert.Equal(revision, Now.Revision);

        Assert.Equal(3, (await Registry.DataCentres.RenameAsync(new("east"), "local", default)).Value.Count);

        await using var restarted = await _fixture.AnotherAsync();
        Assert.Equal(["east"], restarted.Current.Nodes.Values.Select(node => node.Dc).Append(restarted.Dc).Append(Registry.Dc).Distinct());
    }

    [Fact]
    public async Task A_node_confirms_encryption_only_when_it_has_applied_it_without_an_error()
    {
        var network = (await Registry.Networks.UpdateAsync("net", new NetworkUpdateRequest { Encrypted = true })).Value;

        await BeatAsync(1);
        await Registry.Heartbeats.ReceiveAsync(Beat(2) with { FailingNetworks = [network.Id] });

        Assert.Equal([RegistryFixture.Node(2).Name, RegistryFixture.Node(3).Name], Registry.Heartbeats.NotConfirming(network));
        await BeatAsync(2, 3);
        Assert.Empty(Registry.Heartbeats.NotConfirming(network));
    }

    [Fact]
    public async Task A_peers_change_that_waits_for_reports_is_refused_if_they_lower_its_access()
    {
        var isRolledBack = true;
        var hold = new OfferHold(Registry, () => Volatile.Read(ref isRolledBack), TimeProvider.System);
        var authorized = (await SetAccessAsync("manage")).Value;
        var waiting = hold.AdmitChangeAsync(authorized, default);

        var lowered = (await SetAccessAsync("read")).Value;
        Volatile.Write(ref isRolledBack, false);

        Assert.Equal(503, (await Assert.ThrowsAsync<RegistryException>(() => waiting)).Status);
        await hold.AdmitChangeAsync(lowered, default);

        Task<Written<Peer>> SetAccessAsync(string allow) =>
            Registry.Peers.UpdateAsync("west", peer => peer with { Allow = allow }, null, null, "local", default);
    }

    private Service Find(string name) => Now.Find(Kinds.Service, name).Value!;

    private (string Ports, int Affinity, string Scheduler) Settings(string name) =>
        (string.Join(' ', Find(name).Ports.Select(port => port.Spec())), Find(name).AffinitySeconds, Find(name).Scheduler);

    private async Task CreateAsync(ServiceCreateRequest request) => await Registry.Services.CreateAsync(request);

    private async Task OfferAsync(params PeerExport[] exports)
    {
        var offer = new PeerOffer(new("", [], [], exports), [.. exports.Select(one => new OfferedService(one.Name, [new(1, 8)], false))]);
        await Registry.Peers.TakeSiteAsync(West, offer.Site, default);
        await Registry.Peers.FollowOfferAsync("west", offer, default);
    }

    private HeartbeatRequest Beat(int node) => new()
    {
        NodeId = RegistryFixture.Node(node).Id,
        AppliedRevision = Now.Revision,
        UnderlayMtu = 1500,
        Features = [NodeTunnel.Feature, NewCapabilities.VipSettingsFeature],
        Tunnel = new NodeTunnel { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) },
    };

    private async Task BeatAsync(params int[] nodes)
    {
        foreach (var node in nodes)
            await Registry.Heartbeats.ReceiveAsync(Beat(node));
    }
}
