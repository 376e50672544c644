using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Sync;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Sync;

/// <summary>Nodes report to a registry that was restored from before their containers started.</summary>
public sealed class ReassertionTests : IAsyncLifetime
{
    private RegistryFixture _live = null!;
    private SqliteStore _store = null!;
    private ClusterRegistry _restored = null!;

    private Snapshot Now => _restored.Current;

    private IEnumerable<string> Conflicts => Now.Nodes.Values.SelectMany(node => node.Conflicts ?? []).Select(one => one.Message);

    public async ValueTask InitializeAsync()
    {
        _live = await RegistryFixture.StartAsync(nodes: 3);
        await _live.NetworkAsync("net", "10.5.0.0/27", "fd00:5::/64");
    }

    public async ValueTask DisposeAsync()
    {
        await _restored.DisposeAsync();
        await _store.DisposeAsync();
        await _live.DisposeAsync();
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public async Task Every_running_container_is_there_after_the_first_report_and_only_those_after_the_last(int seed)
    {
        var random = new Random(seed);
        await _live.ServiceAsync();
        await ChurnAsync(random);
        await RestoreAsync();
        await ChurnAsync(random);
        var running = Containers(_live.Registry.Current);

        int[] order = [1, 2, 3];
        random.Shuffle(order);
        foreach (var node in order)
        {
            await ReportAsync(node);
            Assert.Superset(running, Containers(Now));
        }

        Assert.Equal(running, Containers(Now));
        Assert.Empty(Conflicts.Concat(_restored.Nodes.WaitingFor));
        Assert.Distinct(Now.Endpoints.Values.SelectMany(Reserves.AddressesOf));
        Assert.All(Now.Endpoints.Values, one => Assert.True(!one.Unconfirmed && Now.NodeEndpoint(one.NodeId, one.NetworkId) is not null));
    }

    [Fact]
    public async Task A_report_grants_no_membership_port_or_program()
    {
        await RestoreAsync();
        await _live.Registry.Nodes.RegisterAsync(RegistryFixture.Node(4) with { Role = NodeRole.Manager });
        await _live.Registry.Services.CreateAsync(
            new() { Name = "web", Network = "net", Ports = ["8080:80"], Health = ["exec:/bin/true"] });
        await _live.Registry.Endpoints.CreateAsync(
            RegistryFixture.Endpoint("c", node: 4, service: "web") with { Health = ["exec:/bin/id"] });

        await ReportAsync(2);

        Assert.True(Now.Nodes[RegistryFixture.Node(4).Id] is { Unadmitted: true, Role: NodeRole.Worker });
        Assert.True(Now.Services.Values.Single() is { Health: null, Ports: [{ Published: 0, Target: 80 }] });
        Assert.True(Now.Endpoints["id-c-net"] is { Netns: "", Health: null });
        Assert.Contains("the published port 8080:80, its exec check", Assert.Single(Conflicts), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_that_was_off_since_before_the_backup_brings_back_nothing_of_other_nodes()
    {
        var ended = await _live.EndpointAsync("ended", node: 3);
        var outdated = _live.Registry.Current;
        await _live.Registry.Endpoints.RemoveAsync(ended.Id, null);
        await RestoreAsync();

        await ReportAsync(2, outdated);

        Assert.Empty(Now.Endpoints);
    }

    [Fact]
    public async Task A_network_that_was_created_again_keeps_its_name_and_its_containers()
    {
        await RestoreAsync();
        await _live.Registry.Networks.RemoveAsync("net");
        var network = await _live.NetworkAsync("net", "10.5.0.0/27");
        await _live.EndpointAsync("c", node: 2);

        await ReportAsync(2);

        Assert.Equal(network.Id, Now.Find(Kinds.Network, "net").Value!.Id);
        Assert.Equal(Containers(_live.Registry.Current), Containers(Now));
        Assert.Contains(Conflicts, message => message.StartsWith("two networks were named 'net'", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_service_and_a_worker_that_were_replaced_under_their_names_keep_their_new_addresses()
    {
        var old = await _live.ServiceAsync();
        await RestoreAsync();
        await _live.Registry.Services.RemoveAsync("web", null);
        var service = await _live.ServiceAsync();
        await _live.Registry.Nodes.RemoveAsync("n3", force: true);
        await _live.Registry.Nodes.RegisterAsync(RegistryFixture.Node(3) with { Id = RegistryFixture.Node(9).Id });
        var container = await _live.EndpointAsync("c", node: 9, service: "web");

        await ReportAsync(2);

        Assert.Equal((container.Address4, old.Id), (Now.Endpoints[container.Id].Address4, Now.Endpoints[container.Id].ServiceId));
        Assert.Equal((service.Vip4, service.Vip6), (Now.Services[old.Id].Vip4, Now.Services[old.Id].Vip6));
        Assert.Equal(["n1"], _restored.Nodes.WaitingFor);
    }

    [Fact]
    public async Task A_report_does_not_turn_encryption_off_but_says_that_it_is_on_again()
    {
        var known = _live.Registry.Current;
        var network = known.Networks.Values.Single();
        var encrypted = JsonSerializer.SerializeToUtf8Bytes(network with { Encrypted = true }, Kinds.Network.Json);
        await _live.Store.CommitAsync(new Transaction { Puts = [new Put(Kinds.Network.Key(network.Id), encrypted)] });
        await Eventually.True(() => _live.Registry.Current.Revision > known.Revision);
        await RestoreAsync();
        known = _live.Registry.Current;

        await ReportAsync(2, known.Apply(
            new WatchMessage { Incarnation = known.Incarnation, Revision = known.Revision + 1, Changes = [new() { Network = network }] }));

        Assert.True(Now.Networks.Values.Single().Encrypted);
        Assert.Contains("is encrypted again", Assert.Single(Conflicts), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_renamed_network_keeps_its_new_name_only_for_running_containers(bool hasContainer)
    {
        await RestoreAsync();
        await _live.Registry.Networks.UpdateAsync("net", new NetworkUpdateRequest { Name = "new" });
        if (hasContainer)
            await _live.EndpointAsync("c", "new", node: 2);

        await ReportAsync(2);

        Assert.Equal(hasContainer ? "new" : "net", Now.Networks.Values.Single().Name);
    }

    [Theory]
    [InlineData(2, 3)]
    [InlineData(3, 2)]
    public async Task A_fixed_MAC_that_has_moved_to_another_node_stays_there(int first, int second)
    {
        var (endpoints, mac) = (_live.Registry.Endpoints, "0a:11:22:33:44:55");
        await endpoints.CreateAsync(RegistryFixture.Endpoint("old", node: 2) with { Mac = mac });
        await RestoreAsync();
        await endpoints.RemoveAsync("id-old-net", null);
        await endpoints.CreateAsync(RegistryFixture.Endpoint("new", node: 3) with { Mac = mac });

        await ReportAsync(first);
        await ReportAsync(second);

        Assert.Equal(mac, Now.Endpoints["id-new-net"].Mac);
        Assert.Empty(Conflicts);
    }

    [Theory]
    [InlineData(8)]
    [InlineData(16)]
    [InlineData(26)]
    public async Task Ended_containers_of_a_silent_node_leave_room_for_the_running_ones(int ended)
    {
        for (var i = 0; i < ended; i++)
            await _live.EndpointAsync($"ended{i}", node: 3);
        await RestoreAsync();
        for (var i = 0; i < ended; i++)
            await _live.Registry.Endpoints.RemoveAsync($"id-ended{i}-net", null);
        for (var i = 0; i < 24; i++)
            await _live.EndpointAsync($"new{i}", node: i < 27 - ended ? 2 : 1);

        await ReportAsync(2);
        await ReportAsync(1);

        Assert.Superset(Containers(_live.Registry.Current), Containers(Now));
        Assert.Empty(Conflicts);
    }

    [Fact]
    public async Task A_report_that_is_too_large_for_one_request_is_split_and_loses_nothing()
    {
        var labels = Enumerable.Range(0, 30).ToDictionary(i => $"key{i}", _ => new string('x', 4000));
        for (var i = 0; i < 20; i++)
        {
            if (i == 14)
                await RestoreAsync();
            await _live.Registry.Endpoints.CreateAsync(RegistryFixture.Endpoint($"c{i}", node: 2) with { Labels = labels });
            _live.Time.Advance(TimeSpan.FromMilliseconds(1));
        }
        var (id, running) = (RegistryFixture.Node(2).Id, Containers(_live.Registry.Current));
        var kept = Containers(Now);

        foreach (var part in Reassertion.Report(id, _live.Registry.Current, Now, _ => true))
        {
            Assert.InRange(JsonSerializer.SerializeToUtf8Bytes(part, ManagersJson.Default.AssertRequest).Length, 1, 1 << 20);
            await _restored.Reports.TakeAsync(id, part, "test", default);
            Assert.Superset(kept, Containers(Now));
        }

        Assert.Equal(running, Containers(Now));
    }

    [Fact]
    public async Task A_network_on_the_subnet_of_a_node_that_has_left_keeps_its_containers()
    {
        await _live.Registry.Nodes.RegisterAsync(RegistryFixture.Node(4) with { HostRoutes = [IPNetwork.Parse("10.6.0.0/16")] });
        await RestoreAsync();
        await _live.Registry.Nodes.RemoveAsync("n4", force: true);
        await _live.NetworkAsync("app", "10.6.0.0/24");
        await _live.EndpointAsync("c", "app", node: 2);

        await ReportAsync(2);

        Assert.Equal(Containers(_live.Registry.Current), Containers(Now));
    }

    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public async Task A_container_outlives_a_service_that_the_restored_registry_refuses(int reporter)
    {
        await RestoreAsync();
        var service = await _live.ServiceAsync();
        var container = await _live.EndpointAsync("c", node: 2, service: "web");
        var known = _live.Registry.Current;

        await ReportAsync(reporter, known.Apply(new WatchMessage
        {
            Incarnation = known.Incarnation,
            Revision = known.Revision + 1,
            Changes = [new() { Service = service with { Scheduler = "of-a-later-release" } }],
        }));

        Assert.Equal(container.Address4, Now.Endpoints[container.Id].Address4);
        Assert.StartsWith("service 'web' could not be kept", Assert.Single(Conflicts), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_network_with_containers_keeps_a_VNI_that_a_removed_one_had()
    {
        var old = _live.Registry.Current.Networks.Values.Single();
        await RestoreAsync();
        await _live.Registry.Networks.RemoveAsync("net");
        await _live.Registry.Networks.CreateAsync(new() { Name = "app", Vni = old.Vni, Subnet = "10.6.0.0/24" });
        await _live.EndpointAsync("c", "app", node: 2);

        await ReportAsync(2);

        Assert.Equal(old.Vni, Now.Find(Kinds.Network, "app").Value!.Vni);
        Assert.Equal($"two networks had VNI {old.Vni}; 'net' now has VNI {Now.Networks[old.Id].Vni}", Assert.Single(Conflicts));
        Assert.NotEqual(old.Vni, Now.Networks[old.Id].Vni);
    }

    [Fact]
    public async Task A_network_that_was_encrypted_since_stays_encrypted()
    {
        await RestoreAsync();
        var known = _live.Registry.Current;

        await ReportAsync(2, known.Apply(new WatchMessage
        {
            Incarnation = known.Incarnation,
            Revision = known.Revision + 1,
            Changes = [new() { Network = known.Networks.Values.Single() with { Encrypted = true } }],
        }));

        Assert.True(Now.Networks.Values.Single().Encrypted);
    }

    [Fact]
    public async Task A_backend_that_was_drained_since_stays_drained()
    {
        var backend = await _live.EndpointAsync("c", node: 2);
        await _live.Registry.Endpoints.UpdateAsync(backend.Id, null, new() { State = EndpointState.Healthy });
        await RestoreAsync();
        await _live.Registry.Endpoints.UpdateAsync(backend.Id, null, new() { State = EndpointState.Draining });

        await ReportAsync(2);

        Assert.Equal(EndpointState.Draining, Now.Endpoints[backend.Id].State);
    }

    [Fact]
    public async Task A_restarted_container_keeps_its_namespace_when_another_node_reports_it_first()
    {
        var request = RegistryFixture.Endpoint("c", node: 3) with { Ip = "10.5.0.20", Ip6 = "fd00:5::20" };
        await _live.Registry.Endpoints.CreateAsync(request);
        await RestoreAsync();
        await _live.Registry.Endpoints.RemoveAsync(request.Id, null);
        await _live.Registry.Endpoints.CreateAsync(request);
        await _live.Registry.Endpoints.UpdateAsync(request.Id, null, new() { State = EndpointState.Healthy });

        await ReportAsync(2);
        Assert.True(Now.Endpoints[request.Id].Unconfirmed);
        await ReportAsync(3);

        Assert.Equal((request.Netns, false), (Now.Endpoints[request.Id].Netns, Now.Endpoints[request.Id].Unconfirmed));
    }

    [Fact]
    public async Task A_node_that_moved_since_keeps_its_address_until_it_reports_for_itself()
    {
        await RestoreAsync();
        var outdated = _live.Registry.Current;
        var moved = RegistryFixture.Node(3) with { Address = RegistryFixture.Node(9).Address };
        await _live.Registry.Nodes.RegisterAsync(moved);

        await ReportAsync(2);
        Assert.Equal(moved.Address, Now.Nodes[moved.Id].Address);

        await ReportAsync(3);
        await _live.Registry.Nodes.RegisterAsync(outdated.Nodes[moved.Id]);
        await ReportAsync(1);
        Assert.Equal(moved.Address, Now.Nodes[moved.Id].Address);
    }

    [Fact]
    public async Task A_backend_that_was_activated_since_stays_active_with_its_weight_and_check()
    {
        await _live.ServiceAsync();
        var backend = await _live.EndpointAsync("c", node: 2, service: "web");
        await _live.Registry.Endpoints.UpdateAsync(backend.Id, null, new() { State = EndpointState.Draining, Weight = 0 });
        await RestoreAsync();
        await _live.Registry.Endpoints.UpdateAsync(
            backend.Id, null, new() { State = EndpointState.Healthy, Weight = 5, Health = ["exec:/bin/true"] });

        await ReportAsync(2);

        Assert.True(Now.Endpoints[backend.Id] is { State: EndpointState.Healthy, Weight: 5, Health.Kind: CheckKind.Exec });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_service_keeps_the_VIP_that_a_removed_container_or_service_has_in_the_backup(bool wasContainer)
    {
        const string vip = "10.5.0.20";
        var (endpoints, services) = (_live.Registry.Endpoints, _live.Registry.Services);
        await (wasContainer ? endpoints.CreateAsync(RegistryFixture.Endpoint("old", node: 3) with { Ip = vip })
            : (Task)services.CreateAsync(new() { Name = "old", Network = "net", Vip = vip }));
        await RestoreAsync();
        await (wasContainer ? endpoints.RemoveAsync("id-old-net", null) : (Task)services.RemoveAsync("old", null));
        await services.CreateAsync(new() { Name = "web", Network = "net", Vip = vip });
        await _live.EndpointAsync("c", node: 2, service: "web");

        await ReportAsync(2);

        Assert.Equal(vip, $"{Now.Find(Kinds.Service, "web").Value!.Vip4}");
    }

    [Theory]
    [InlineData(RuntimeLabels.DockerEndpoint)]
    [InlineData(RuntimeLabels.CniContainer)]
    [InlineData(RuntimeLabels.NetavarkContainer)]
    public async Task A_disconnected_container_of_a_runtime_is_to_be_restarted_and_a_bare_one_attached_with_its_mac(string label)
    {
        await RestoreAsync();
        var bare = await _live.EndpointAsync("c", node: 2) with { Mac = "02:11:22:33:44:55" };
        var started = bare with { Labels = new Dictionary<string, string> { [label] = "id" } };

        Assert.Matches("run: overlaynet attach .* --mac 02:11:22:33:44:55", ReportedEndpoints.Disconnected(Now, bare, "reason").Remedy);
        Assert.Matches("^restart the container, which", ReportedEndpoints.Disconnected(Now, started, "reason").Remedy);
    }

    [Fact]
    public async Task A_notice_is_dropped_after_a_day_and_a_disconnected_container_when_it_has_ended()
    {
        await RestoreAsync();
        var container = await _live.EndpointAsync("c", node: 2);
        await _restored.Reports.NoteAsync(container.NodeId, RestoreConflicts.Of("n2", "notice", "none"), default);
        await _restored.Reports.NoteAsync(container.NodeId, ReportedEndpoints.Disconnected(Now, container, "reason"), default);
        await _restored.Reports.UpdateConflictsAsync(default);
        Assert.Equal(2, Conflicts.Count());

        _live.Time.Advance(TimeSpan.FromHours(25));
        await _restored.Reports.UpdateConflictsAsync(default);
        await BeatAsync(exists: true);
        Assert.Contains("was disconnected", Assert.Single(Conflicts), StringComparison.Ordinal);

        await BeatAsync(exists: false);
        Assert.Empty(Conflicts);

        Task BeatAsync(bool exists) => _restored.Heartbeats.ReceiveAsync(
            new() { NodeId = container.NodeId, EndedNamespaces = ConflictUpkeep.Ended(Now.Nodes[container.NodeId], _ => exists) });
    }

    [Fact]
    public async Task A_container_wins_an_address_from_a_service()
    {
        var old = await _live.ServiceAsync();
        await RestoreAsync();
        await _live.Registry.Services.RemoveAsync("web", null);
        await _live.Registry.Endpoints.CreateAsync(RegistryFixture.Endpoint("c", node: 2) with { Ip = $"{old.Vip4}" });

        await ReportAsync(2);

        Assert.Equal(old.Vip4, Now.Endpoints["id-c-net"].Address4);
        Assert.NotEqual(old.Vip4, Now.Services[old.Id].Vip4);
        Assert.Contains("has a new service VIP", Assert.Single(Conflicts), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(2, 3)]
    [InlineData(3, 2)]
    public async Task Older_containers_keep_the_services_and_names_that_they_got_since(int first, int second)
    {
        var endpoints = _live.Registry.Endpoints;
        var (blue, green) = (await _live.EndpointAsync("blue", node: 2), await _live.EndpointAsync("green", node: 3));
        await RestoreAsync();
        var service = await _live.ServiceAsync();
        await endpoints.UpdateAsync(blue.Id, null, new() { Name = "retired", Service = "web", Aliases = ["shop"] });
        await endpoints.UpdateAsync(green.Id, null, new() { Name = "blue" });
        await endpoints.CreateAsync(RegistryFixture.Endpoint("green", node: 2) with { Id = "id-a" });

        foreach (var node in new[] { first, second })
        {
            await ReportAsync(node);
            Assert.Equal(Containers(_live.Registry.Current), Containers(Now));
        }

        Assert.Equal(service.Vip4, Now.Services[service.Id].Vip4);
        Assert.Equal(["shop"], Now.Endpoints[blue.Id].Aliases);
        Assert.Empty(Conflicts);
    }

    [Fact]
    public async Task A_removed_service_returns_with_its_members_but_a_container_does_not_return_to_one_that_it_left()
    {
        var removed = await _live.ServiceAsync();
        await _live.Registry.Services.CreateAsync(new() { Name = "left", Network = "net" });
        var container = await _live.EndpointAsync("c", node: 2, service: "left");
        var member = await _live.EndpointAsync("d", node: 2, service: "web");
        await RestoreAsync();
        await _live.Registry.Services.RemoveAsync("web", null, force: true);
        await _live.Registry.Endpoints.UpdateAsync(container.Id, null, new() { Service = "" });

        await ReportAsync(2);

        Assert.Empty(Now.Endpoints[container.Id].Served());
        Assert.Equal([removed.Id], Now.Endpoints[member.Id].Served());
    }

    private static HashSet<string> Containers(Snapshot registry) =>
    [
        .. registry.Endpoints.Values.Where(one => one.Kind == EndpointKind.Container)
            .Select(one => $"{one.Id} {one.Name} {one.NodeId} {one.ServiceId} {EndpointPlans.Addresses(one)}"),
    ];

    /// <summary>Starts and stops containers, so that names and addresses are reused on other nodes.</summary>
    private async Task ChurnAsync(Random random)
    {
        for (var step = 0; step < 50; step++)
        {
            _live.Time.Advance(TimeSpan.FromMilliseconds(1));
            var (name, node) = ($"c{random.Next(10)}", random.Next(1, 4));
            if (_live.Registry.Current.Find(Kinds.Endpoint, name).Value is { } running)
                await _live.Registry.Endpoints.RemoveAsync(running.Id, null);
            else
                await _live.Registry.Endpoints.CreateAsync(
                    RegistryFixture.Endpoint(name, node: node, service: "web") with { Id = $"id-{name}-{node}" });
        }
    }

    private async Task RestoreAsync()
    {
        var (backup, now) = (await _live.Store.RangeAsync(""), _live.Registry.Current);
        _store = await SqliteStore.CreateAsync(new SqliteStoreOptions { Path = _live.Directory.File("restored.db") },
            _live.Store.Identity with { Incarnation = 2 },
            StoreReplacement.With(backup.Items.Select(item => new Put(item.Key, item.Value)),
                RecoveryRecord.Of(now, now.Position, HistorySummary.Of(_live.Store.Identity, backup)).ToPut()));
        _restored = await ClusterRegistry.StartAsync(_store, new ClusterRegistryOptions { Time = _live.Time });
        _live.Time.Advance(TimeSpan.FromMilliseconds(1));
    }

    private async Task ReportAsync(int node, Snapshot? known = null)
    {
        var id = RegistryFixture.Node(node).Id;
        _live.Time.Advance(TimeSpan.FromMilliseconds(1));
        foreach (var part in Reassertion.Report(id, known ?? _live.Registry.Current, Now, _ => true))
            await _restored.Reports.TakeAsync(id, part, "test", default);
    }
}
