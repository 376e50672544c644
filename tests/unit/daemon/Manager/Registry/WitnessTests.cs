using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>A witness restricts nothing, and is given nothing to carry.</summary>
public sealed class WitnessTests : IAsyncLifetime
{
    private static readonly Node Witness = RegistryFixture.Node(3) with { Role = NodeRole.Manager, Witness = true, HostRoutes = [] };
    private RegistryFixture _fixture = null!;

    private ClusterRegistry Registry => _fixture.Registry;

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync();
        await Registry.Nodes.RegisterAsync(Witness);
        foreach (var number in (int[])[1, 2])
            await Registry.Heartbeats.ReceiveAsync(new HeartbeatRequest
            {
                NodeId = RegistryFixture.Node(number).Id,
                Features = [NodeTunnel.Feature, IngressNodes.Feature],
                Tunnel = new NodeTunnel { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) },
            });
        await Registry.Heartbeats.ReceiveAsync(new HeartbeatRequest
        {
            NodeId = Witness.Id,
            UnderlayMtu = 1280,
            Features = [IngressNodes.Feature, HostAccess.Feature],
            HostNetworks = [HostAccess.All],
            HostRoutes = [IPNetwork.Parse("10.10.0.0/16")],
            NameServers = [IPAddress.Parse("10.10.0.2")],
        });
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task Its_routes_mtu_and_lack_of_wireguard_restrict_no_network_and_it_builds_none()
    {
        var network = (await Registry.Networks.CreateAsync(
            new NetworkCreateRequest { Name = "secret", Subnet = "10.10.0.0/24", Mtu = 1350, Encrypted = true })).Value;
        await _fixture.NetworkAsync();
        await _fixture.ServiceAsync("web", "net", "8080:80");

        Assert.True(network.Encrypted);
        Assert.Single(LocalNetworks.WithIngress(Registry.Current, RegistryFixture.Node(2).Id));
        Assert.Empty(LocalNetworks.WithIngress(Registry.Current, Witness.Id));
        Assert.DoesNotContain(Witness.Id, IngressNodes.Of(Registry.Current).Keys);
    }

    [Fact]
    public void It_probes_no_external_backend_and_is_last_for_the_managers_jobs()
    {
        Assert.DoesNotContain(ExternalProbers.Of(Registry.Current, new Backend(TestRegistry.Endpoint("db", "", 9))), node => node.Witness);
        Assert.True(WitnessRules.DutyOrder.Compare(RegistryFixture.Node(9), Witness) < 0);
    }

    [Fact]
    public async Task Containers_demotion_tunnels_and_a_rejoin_as_another_kind_are_refused()
    {
        await _fixture.NetworkAsync();
        Func<Task>[] refused =
        [
            () => _fixture.EndpointAsync("web1", node: 3),
            () => Registry.Nodes.SetRoleAsync(Witness.Name, NodeRole.Worker),
            () => Registry.Nodes.RetireKeyAsync(Witness.Name),
            () => Registry.Nodes.UpdateAsync(Witness.Name, new NodeUpdateRequest { Labels = new() { [Peer.GatewayLabel] = "true" } }),
            () => Registry.Nodes.RegisterAsync(Witness with { Witness = false }),
            () => Registry.Nodes.RegisterAsync(RegistryFixture.Node(2) with { Role = NodeRole.Manager, Witness = true }),
        ];
        foreach (var request in refused)
            Assert.Equal("node-witness", (await Assert.ThrowsAsync<RegistryException>(request)).Error.Code);
        Assert.True((await Registry.Nodes.RegisterAsync(Witness)).Value.Witness);
    }

    [Fact]
    public async Task A_join_needs_a_manager_token_the_clusters_own_etcd_and_upgraded_nodes()
    {
        string CodeOf(NodeRole role, bool hasOwnStore) =>
            Assert.Throws<RegistryException>(() => WitnessRules.CheckJoin(Registry.Current, role, hasOwnStore)).Error.Code;

        WitnessRules.CheckJoin(Registry.Current, NodeRole.Manager, hasOwnStore: true);
        Assert.Equal("witness-token", CodeOf(NodeRole.Worker, hasOwnStore: true));
        Assert.Equal("witness-external-store", CodeOf(NodeRole.Manager, hasOwnStore: false));
        await Registry.Heartbeats.ReceiveAsync(new HeartbeatRequest { NodeId = RegistryFixture.Node(2).Id, Version = "0.1.0" });
        Assert.Equal("node-too-old", CodeOf(NodeRole.Manager, hasOwnStore: true));
    }

    [Fact]
    public void It_stands_in_the_way_of_a_downgrade() =>
        Assert.Equal(["node n3"], Assert.Single(NewCapabilities.Obstacles(NewCapabilities.All, Registry.Current).Obstacles).UsedBy);
}
