using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Agent;

public sealed class AddressReserveTests
{
    [Fact]
    public async Task A_stopped_container_starts_without_a_manager_and_a_new_one_is_refused_with_the_reason()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var (node, before) = await StoppedAsync(cluster, "db");
        node.Link = ManagerLink.Down;
        await node.StartAsync();

        var refusal = await Assert.ThrowsAsync<RegistryException>(() => node.StartNamedAsync("new"));
        var after = await node.StartNamedAsync("db");
        await node.StartAsync();

        Assert.Contains("no reserved address", refusal.Message, StringComparison.Ordinal);
        Assert.Equal((before.Address4, before.Address6), (after.Address4, after.Address6));
        Assert.Equal(after.Address4, node.Follower.Current.Endpoints[after.Id].Address4);
        var own = node.Follower.Current.NodeEndpoint(node.Id, cluster.Network.Id)!;
        node.Link = ManagerLink.Up;
        await node.SettleAsync();
        Assert.Equal(after.Address4, Assert.Single(cluster.Containers).Address4);
        Assert.Equal(own.Address4, cluster.Registry.Current.Endpoints[own.Id].Address4);
        Assert.Empty(cluster.Registry.Current.Reservations);
    }

    [Fact]
    public async Task A_container_with_the_address_that_is_reserved_for_its_node_does_not_share_it()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var (node, before) = await StoppedAsync(cluster, "db");
        var (reserved, _) = Reserves.NodeAddresses(cluster.Registry.Current, node.Id, cluster.Network.Id);
        var mac = MacAddresses.Derive(cluster.Network.Id, reserved!);

        await cluster.Registry.Endpoints.CommitAsync(before with { Id = "other", Address4 = reserved, Mac = mac });

        Assert.Equal(reserved, Assert.Single(cluster.Containers).Address4);
        Assert.NotEqual(reserved, cluster.Registry.Current.NodeEndpoint(node.Id, cluster.Network.Id)!.Address4);
    }

    [Fact]
    public async Task A_start_whose_answer_is_lost_ends_as_one_endpoint_with_the_addresses_that_the_container_has()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var (node, _) = await StoppedAsync(cluster, "db");
        node.Link = ManagerLink.LosesAnswers;

        var started = await node.StartNamedAsync("db");

        Assert.NotEqual(started.Address4, Assert.Single(cluster.Containers).Address4);
        node.Link = ManagerLink.Up;
        await node.SettleAsync();
        Assert.Equal(started.Address4, Assert.Single(cluster.Containers).Address4);
        await Eventually.True(() => cluster.Registry.Current.Reservations.IsEmpty);
    }

    [Fact]
    public async Task A_container_that_keeps_crashing_neither_fills_the_journal_nor_takes_a_fixed_address()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var (node, ip) = (cluster.Nodes[1], IPAddress.Parse("10.5.0.77"));
        node.Parts.Reserve.SetDockerClaims(
            [new(cluster.Network.Id, "fixed", ip) { IsDocker = true }, new(cluster.Network.Id, "loop") { IsDocker = true }]);
        Endpoint[] first = [await node.StartDockerAsync("first-fixed", "fixed", ip), await node.StartDockerAsync("first-loop", "loop")];
        foreach (var endpoint in first)
            await node.Parts.Writer.RemoveAsync(endpoint);
        await node.SettleAsync();
        node.Link = ManagerLink.Down;
        await node.StartAsync();

        for (var run = 0; run < 20; run++)
        {
            var endpoint = await node.StartDockerAsync($"run-{run}", "loop");
            Assert.NotEqual(ip, endpoint.Address4);
            await node.Parts.Writer.RemoveAsync(endpoint);
        }

        Assert.Empty(node.Parts.Journal.Pending);
        Assert.Equal(ip, (await node.StartDockerAsync("second-fixed", "fixed", ip)).Address4);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Docker_containers_that_return_in_any_order_keep_each_pair_of_addresses_together(int shift)
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var node = cluster.Nodes[1];
        (string Name, IPAddress? Ip)[] containers = [("a", null), ("fixed", IPAddress.Parse("10.5.0.77")), ("b", null)];
        var before = await StartAsync("first", 0);
        node.Parts.Reserve.SetDockerClaims(containers.Select(one => new RestartClaim(cluster.Network.Id, one.Name, one.Ip)
        {
            IsDocker = true,
        }));
        await node.SettleAsync();
        node.Link = ManagerLink.Down;
        foreach (var endpoint in before)
            await node.Parts.Writer.RemoveAsync(endpoint);

        Assert.Equal(Pairs(before), Pairs(await StartAsync("second", shift)));

        async Task<List<Endpoint>> StartAsync(string run, int first)
        {
            var started = new List<Endpoint>();
            foreach (var (name, ip) in containers[first..].Concat(containers[..first]))
                started.Add(await node.StartDockerAsync($"{run}-{name}", name, ip));
            return started;
        }

        static IEnumerable<string> Pairs(List<Endpoint> endpoints) =>
            endpoints.Select(one => $"{one.Address4} {one.Address6}").Order(StringComparer.Ordinal);
    }

    [Fact]
    public async Task Containers_that_start_at_once_share_the_nodes_reserved_address()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var (node, _) = await StoppedAsync(cluster, "db");
        Assert.Contains(cluster.Registry.Current.Reservations.Values, reservation => reservation.ForNode);

        await Task.WhenAll(Enumerable.Range(0, 8).Select(number => cluster.Registry.Endpoints.CreateAsync(
            new() { Id = $"{number:x16}", Name = $"c{number}", NodeId = node.Id, Network = cluster.Network.Id })));

        Assert.Equal(8, cluster.Containers.Select(container => container.Address4).Distinct().Count());
    }

    [Fact]
    public async Task A_name_that_was_taken_meanwhile_gets_the_nodes_suffix()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var (node, _) = await StoppedAsync(cluster, "db");
        node.Link = ManagerLink.Down;
        var started = await node.StartNamedAsync("db");
        await cluster.Nodes[2].StartNamedAsync("db");

        node.Link = ManagerLink.Up;
        await node.SettleAsync();

        var committed = cluster.Registry.Current.Endpoints[started.Id];
        Assert.Equal(("db-n2", "db", started.Address4), (committed.Name, Assert.Single(committed.Aliases), committed.Address4));
    }

    [Fact]
    public async Task An_update_without_a_manager_applies_at_once_and_keeps_what_an_operator_changed_meanwhile()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var node = cluster.Nodes[1];
        var id = (await node.StartNamedAsync("db")).Id;
        await node.SettleAsync();
        node.Link = ManagerLink.Down;

        await node.Parts.Writer.UpdateAsync(id, new() { Labels = new() { ["state"] = "stopping" } });
        await node.Parts.Writer.UpdateAsync(id, new() { Aliases = ["pg"] });
        await cluster.Registry.Endpoints.UpdateAsync(id, null, new() { Weight = 7 });
        await node.StartAsync();

        Assert.Equal("stopping", node.Follower.Current.Endpoints[id].Labels["state"]);
        node.Link = ManagerLink.Up;
        await node.SettleAsync();
        var committed = cluster.Registry.Current.Endpoints[id];
        Assert.Equal(("stopping", "pg", 7), (committed.Labels["state"], Assert.Single(committed.Aliases), committed.Weight));
    }

    [Fact]
    public async Task Another_node_gets_a_reserved_address_only_after_its_holder_has_released_it()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var (holder, stopped) = await StoppedAsync(cluster, "db");
        holder.Link = ManagerLink.Down;

        var refusal = await Assert.ThrowsAsync<RegistryException>(() => cluster.Nodes[2].StartNamedAsync("other", stopped.Address4));

        Assert.Contains("node 'n2' has reserved", refusal.Message, StringComparison.Ordinal);
        Assert.Contains("overlaynet node rm n2", refusal.Error.Remedy, StringComparison.Ordinal);
        holder.Link = ManagerLink.Up;
        await holder.SettleAsync();
        Assert.Equal(stopped.Address4, (await cluster.Nodes[2].StartNamedAsync("other", stopped.Address4)).Address4);
    }

    [Fact]
    public async Task A_reserve_does_not_exhaust_a_small_subnet()
    {
        // Five addresses: two nodes and three containers or services.
        await using var cluster = await SimulatedCluster.StartAsync("10.5.0.0/29");
        foreach (var name in new[] { "a", "b", "c" })
            await StoppedAsync(cluster, name);

        await cluster.Nodes[2].StartNamedAsync("d");
        await cluster.Nodes[2].StartNamedAsync("e");
        await cluster.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "web", Network = "net" });

        Assert.Equal(["d", "e"], cluster.Containers.Select(one => one.Name).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task The_reserve_follows_Dockers_list_of_containers()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var reserve = cluster.Nodes[1].Parts.Reserve;

        // Containers that stopped under an earlier release, and one that never ran.
        reserve.SetDockerClaims(Enumerable.Range(0, 4)
            .Select(i => new RestartClaim(cluster.Network.Id, $"c{i}") { IsDocker = true, IsNew = i == 0 }));
        await Eventually.True(() => cluster.Registry.Current.Reservations.Count == 2 * (3 + 1));

        reserve.SetDockerClaims([]);
        await Eventually.True(() => cluster.Registry.Current.Reservations.IsEmpty);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Removing_the_network_or_the_node_frees_the_reserve(bool network)
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var (node, _) = await StoppedAsync(cluster, "db");
        node.Link = ManagerLink.Down;
        Assert.NotEmpty(cluster.Registry.Current.Reservations);

        await (network ? cluster.Registry.Networks.RemoveAsync("net") : (Task)cluster.Registry.Nodes.RemoveAsync("n2", force: true));

        Assert.Empty(cluster.Registry.Current.Reservations);
    }

    [Fact]
    public async Task With_a_manager_of_an_earlier_release_nothing_is_reserved_or_reused()
    {
        await using var cluster = await SimulatedCluster.StartAsync(olderManager: true);
        var (node, _) = await StoppedAsync(cluster, "db");
        var running = await node.StartNamedAsync("web");
        node.Link = ManagerLink.Down;
        await node.Parts.Writer.RemoveAsync(running);

        Assert.Empty(cluster.Registry.Current.Reservations);
        Assert.Equal(503, (await Assert.ThrowsAsync<RegistryException>(() => node.StartNamedAsync("web"))).Status);
    }

    [Fact]
    public async Task Containers_that_run_once_leave_a_bounded_reserve()
    {
        await using var cluster = await SimulatedCluster.StartAsync();
        var node = cluster.Nodes[1];

        for (var i = 0; i < RestartClaims.MaxStopped + 5; i++)
            await node.Parts.Writer.RemoveAsync(await node.StartNamedAsync($"job{i}"));

        await Eventually.True(() => cluster.Registry.Current.Reservations.Count == 2 * (RestartClaims.MaxStopped + 1));
    }

    private static async Task<(SimulatedNode, Endpoint)> StoppedAsync(SimulatedCluster cluster, string name)
    {
        var node = cluster.Nodes[1];
        var endpoint = await node.StartNamedAsync(name);
        await node.Parts.Writer.RemoveAsync(endpoint);
        await node.SettleAsync();
        return (node, endpoint);
    }
}
