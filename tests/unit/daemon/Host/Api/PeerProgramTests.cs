using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.UnitTests.Daemon.Api;

/// <summary>A peer with <c>--allow manage</c> cannot choose which programs our nodes run, or where.</summary>
public sealed class PeerProgramTests : IAsyncLifetime
{
    private const string Refusal = "a peer may not make this cluster's nodes run programs";
    private ApiFixture _api = null!;
    private HttpClient _peer = null!;

    private ClusterRegistry Registry => _api.Registry;

    public async ValueTask InitializeAsync()
    {
        _api = await ApiFixture.StartAsync();
        await Registry.Heartbeats.ReceiveAsync(new HeartbeatRequest
        {
            NodeId = _api.Identity.Membership.NodeId,
            UnderlayMtu = 1500,
            Features = [NodeTunnel.Feature, NewCapabilities.VipSettingsFeature, NewCapabilities.VipMigrationFeature],
            Tunnel = new NodeTunnel { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) },
        });
        var secret = PeerSecrets.New();
        await Registry.Peers.AddAsync(new Peer
        {
            Id = "0123456789ab",
            Name = "dc2",
            Allow = "manage",
            Slot = 1,
            SecretHash = PeerSecrets.Hash(secret),
            Site = new PeerSite("", [], [], []),
        }, secret, tokenKey: null, "local", CancellationToken.None);
        _peer = _api.Node(null);
        _peer.DefaultRequestHeaders.Authorization = new(PeerSecrets.Scheme, secret);
        await Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "net" });
        await Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "web", Network = "net", Ports = ["80"] });
        await Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "db", Network = "net", Ports = ["80"], Health = ["exec:true"] });
        await AttachAsync("web1", "web");
        await AttachAsync("db1", "db");
        await AttachAsync("db2", "db", health: "tcp");
        await AttachAsync("both", "web,db");
        await Registry.Vips.CreateAsync(Vip("scripted", 51) with { NodeLabels = new() { ["edge"] = "a" }, Tracks = ["script:/bin/true"] });
        await Registry.Vips.CreateAsync(Vip("plain", 52) with { NodeLabels = new() { ["edge"] = "b" } });
    }

    public async ValueTask DisposeAsync()
    {
        _peer.Dispose();
        await _api.DisposeAsync();
    }

    [Theory]
    [InlineData("POST", "/v1/services", """{"name":"new","network":"net","health":["exec:id"]}""")]
    [InlineData("PATCH", "/v1/services/web", """{"health":["exec:id"]}""")]
    [InlineData("PATCH", "/v1/services/db", """{"health":["exec:true --other"]}""")]
    [InlineData("PATCH", "/v1/services/db", """{"health":["interval=2s"]}""")]
    [InlineData("PATCH", "/v1/endpoints/web1", """{"health":["exec:id"]}""")]
    [InlineData("PATCH", "/v1/endpoints/web1", """{"service":"db"}""")]
    [InlineData("PATCH", "/v1/endpoints/web1", """{"service":"web,db"}""")]
    [InlineData("PATCH", "/v1/endpoints/web1", """{"further":{"service":"db"}}""")]
    [InlineData("PATCH", "/v1/endpoints/both", """{"further":{"service":"db","health":["exec:id"]}}""")]
    [InlineData("PATCH", "/v1/endpoints/both", """{"netns":"/run/netns/other"}""")]
    [InlineData("PATCH", "/v1/endpoints/db1", """{"netns":"/run/netns/other"}""")]
    [InlineData("PATCH", "/v1/endpoints/db1", """{"health":["interval=2s"]}""")]
    [InlineData("PATCH", "/v1/endpoints/db2", """{"health":["none"]}""")]
    [InlineData("PATCH", "/v1/nodes/manager", """{"labels":{"edge":"a"}}""")]
    public async Task A_request_that_adds_changes_or_moves_a_program_is_refused_to_a_peer_only(string method, string path, string body)
    {
        var revision = Registry.Current.Revision;

        var (status, error) = await ApiFixture.TryAsync(_peer, method, path, body);

        Assert.Equal(HttpStatusCode.Forbidden, status);
        Assert.Contains(Refusal, error!.Message, StringComparison.Ordinal);
        Assert.Contains("without --dc", error.Remedy, StringComparison.Ordinal);
        Assert.Equal(revision, Registry.Current.Revision);
        Assert.Null((await ApiFixture.TryAsync(_api.Local, method, path, body)).Error);
        Assert.True(Registry.Current.Revision > revision);
    }

    [Theory]
    [InlineData("POST", "/v1/services", """{"name":"new","network":"net","health":["tcp:80"]}""")]
    [InlineData("PATCH", "/v1/services/db", """{"labels":{"team":"blue"}}""")]
    [InlineData("PATCH", "/v1/services/db", """{"health":["exec:true"]}""")]
    [InlineData("PATCH", "/v1/services/db", """{"health":["none"]}""")]
    [InlineData("PATCH", "/v1/endpoints/db1", """{"state":"draining","weight":3}""")]
    [InlineData("PATCH", "/v1/endpoints/db1", """{"health":["tcp"]}""")]
    [InlineData("PATCH", "/v1/nodes/manager", """{"labels":{"edge":"b"}}""")]
    [InlineData("DELETE", "/v1/services/web?force=true", null)]
    [InlineData("DELETE", "/v1/services/db?force=true", null)]
    public async Task A_peer_may_stop_a_program_and_change_what_does_not_affect_one(string method, string path, string? body) =>
        Assert.Null((await ApiFixture.TryAsync(_peer, method, path, body)).Error);

    [Theory]
    [InlineData("PATCH", "/v1/endpoints/web1", """{"netns":"/etc/shadow"}""")]
    [InlineData("PATCH", "/v1/endpoints/web1", """{"interface":"eth7"}""")]
    [InlineData("PATCH", "/v1/endpoints/web1", """{"labels":{"overlaynet.docker.container":"other"}}""")]
    [InlineData("PATCH", "/v1/endpoints/web1", """{"labels":{"overlaynet.podman.container":"other"}}""")]
    [InlineData("PATCH", "/v1/networks/net", """{"labels":{"overlaynet.docker.swarm":"other"}}""")]
    [InlineData("POST", "/v1/networks", """{"name":"new","labels":{"overlaynet.docker.name":"other"}}""")]
    public async Task A_request_that_names_a_path_or_a_runtimes_object_is_refused_to_a_peer_only(string method, string path, string body)
    {
        var revision = Registry.Current.Revision;

        var (status, error) = await ApiFixture.TryAsync(_peer, method, path, body);

        Assert.Equal((HttpStatusCode.Forbidden, revision), (status, Registry.Current.Revision));
        Assert.Contains("files that nodes open", error!.Message, StringComparison.Ordinal);
        Assert.Null((await ApiFixture.TryAsync(_api.Local, method, path, body)).Error);
    }

    /// <summary>Before adding a field here, check whether it lets a peer name a program, a path or a container.</summary>
    [Fact]
    public void Every_field_that_a_peer_can_set_has_been_reviewed()
    {
        const string reviewed = """
            addBackends affinitySeconds aliases allAddresses allPorts allowFrom allowOverlap availability backends balancer body command
            drainSeconds ejectPercent encrypted endpointMode expect export failover failures further gateway gateway6 grpcService
            headers health holdMs host import interface internal intervalMs ipRange kind labels leave lostAfter method mtu name netns
            network onReturn panicPercent path peers port ports preferLocal publishMode publishNotReady publishPolicy rampMs
            removeBackends scheduler send service shrinkPercent slowStartSeconds state status stopOnClientAfter subnet subnet6 successes
            timeoutMs unlessLast verify vip vip6 vni weight keepConnections nodes replicas serveStarting keepClientAddress
            unlisted catalogName allow remove ingress egress multicast
            """;

        var fields = OverlayNet.Daemon.Api.ManagerRoutes.All.Where(route => route.CrossesDataCentres)
            .SelectMany(route => route.Request?.Properties ?? []).Select(field => field.Name)
            .Concat(OverlayNetJson.Default.HealthCheck.Properties.Where(field => !field.IsExtensionData).Select(field => field.Name));

        Assert.Empty(fields.Except(reviewed.Split([' ', '\n'])));
    }

    [Theory]
    [InlineData("POST", "/v1/apply")]
    [InlineData("POST", "/v1/vips")]
    [InlineData("PATCH", "/v1/vips/plain")]
    [InlineData("POST", "/v1/endpoints")]
    public async Task Other_routes_that_can_store_a_program_are_closed_to_peers(string method, string path) =>
        Assert.Equal(HttpStatusCode.Forbidden, (await ApiFixture.TryAsync(_peer, method, path, "{}")).Status);

    [Fact]
    public async Task The_registry_refuses_programs_in_operations_that_no_route_offers_to_peers()
    {
        var revision = Registry.Current.Revision;
        Func<Task>[] operations =
        [
            () => AttachAsync("db3", "db"),
            () => Registry.Vips.CreateAsync(Vip("new", 53) with { Notify = "/bin/true" }),
            () => Registry.Vips.CreateAsync(Vip("new", 53) with { NotifyStates = new() { ["holder"] = "/bin/true" } }),
            () => Registry.Vips.CreateAsync(Vip("new", 53) with { OnTakeover = "/bin/true" }),
            () => Registry.Vips.CreateAsync(Vip("new", 53) with { NotifyScripts = ["/bin/true"] }),
            () => Registry.Vips.UpdateAsync("plain", new VipUpdateRequest { Tracks = ["command:true"] }),
            () => Registry.Vips.UpdateAsync("plain", new VipUpdateRequest { Tracks = ["script:/bin/true"] }),
            () => Registry.Vips.UpdateAsync("scripted", new VipUpdateRequest { NodeLabels = [] }),
            () => Registry.Copy().Services.UpdateAsync("web", null, new ServiceUpdateRequest { Health = ["exec:id"] }),
        ];

        foreach (var operation in operations)
        {
            var refusal = await Assert.ThrowsAsync<RegistryException>(() => PeerRequestScope.RunAsync("dc2", operation));
            Assert.Contains(Refusal, refusal.Message, StringComparison.Ordinal);
        }

        Assert.Equal(revision, Registry.Current.Revision);
        Assert.Null(PeerRequestScope.Peer);
    }

    private static VipCreateRequest Vip(string name, int vrid) =>
        new() { Name = name, Addresses = [$"192.0.2.{vrid}/24"], Vrid = vrid, Interface = "eth0" };

    private async Task AttachAsync(string name, string service, string? health = null) =>
        await Registry.Endpoints.CreateAsync(new EndpointCreateRequest
        {
            Id = $"id-{name}",
            Name = name,
            NodeId = _api.Identity.Membership.NodeId,
            Network = "net",
            Service = service,
            Netns = $"/run/netns/{name}",
            Health = health is null ? null : [health],
        });
}
