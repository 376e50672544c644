using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Agent;

/// <summary>Random histories of starts, stops, outages, lost answers and crashes, in a subnet too small for all containers.</summary>
public sealed class AddressReserveProperties
{
    private const int Steps = 250;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public async Task No_address_is_assigned_twice_and_every_running_container_is_committed_with_its_own(int seed)
    {
        await using var cluster = await SimulatedCluster.StartAsync("10.5.0.0/28", speed: 20);
        var history = new History(cluster, new Random(seed));

        for (var step = 0; step < Steps; step++)
            await history.StepAsync(step);

        await history.FinishAsync();
        Assert.True(history.StartsWithoutManager > 0, "the history never used the reserve");
    }

    private sealed class Container(SimulatedNode node, string name, bool isDocker, IPAddress? ip)
    {
        public SimulatedNode Node => node;
        public string Name => name;
        public bool IsDocker => isDocker;
        public IPAddress? Ip => ip;
        public bool HasRun { get; set; }

        /// <summary>Null: it is stopped.</summary>
        public Endpoint? Endpoint { get; set; }
    }

    private sealed class History(SimulatedCluster cluster, Random random)
    {
        private readonly List<Container> _containers = [.. Enumerable.Range(0, 15).Select(i => new Container(cluster.Nodes[i % 3], $"c{i}",
            isDocker: i % 2 == 0, i % 5 == 0 ? new IPAddress([10, 5, 0, (byte)(2 + (i % 2))]) : null))];

        public int StartsWithoutManager { get; private set; }

        public async Task StepAsync(int step)
        {
            var container = _containers[random.Next(_containers.Count)];
            var (node, choice, link) = (container.Node, random.Next(100), (ManagerLink)(random.Next(4) % 3));
            try
            {
                await (choice switch
                {
                    < 62 => container.Endpoint is null ? StartAsync(container, step) : StopAsync(container),
                    < 76 => Task.FromResult(node.Link = link),
                    < 82 => node.StartAsync(),
                    < 87 => PowerCycleAsync(node),
                    < 90 => RemoveByOperatorAsync(node),
                    < 93 => ForgetAsync(container),
                    < 96 => cluster.Registry.Nodes.UpdateAsync(node.Id,
                        new() { Availability = link == ManagerLink.Down ? NodeAvailability.Drain : NodeAvailability.Active }),
                    _ => cluster.Registry.Current.Services.IsEmpty
                        ? cluster.Registry.Services.CreateAsync(new ServiceCreateRequest { Name = "web", Network = "net" })
                        : (Task)cluster.Registry.Services.RemoveAsync("web", null),
                });
            }
            catch (RegistryException e) when (e.Status is 404 or 409 or 503)
            {
                // No manager, a drained node, or no address left.
            }
            var users = Running.Select(one => one.Endpoint!)
                .Concat(Running.Select(one => one.Node).Distinct()
                    .Select(one => one.Follower.Current.NodeEndpoint(one.Id, cluster.Network.Id)!))
                .SelectMany(endpoint => Reserves.AddressesOf(endpoint).Select(address => (Address: address, endpoint.Name)))
                .Concat(cluster.Registry.Current.Services.Values.Select(service => (Address: service.Vip4!, service.Name)));
            Assert.Empty(users.GroupBy(user => user.Address).Where(same => same.Count() > 1)
                .Select(same => $"step {step}: {string.Join(", ", same)}"));
        }

        public async Task FinishAsync()
        {
            foreach (var node in cluster.Nodes)
                node.Link = ManagerLink.Up;
            foreach (var node in cluster.Nodes)
                await node.SettleAsync();
            Assert.All(Running, one => Assert.Equal(EndpointPlans.Addresses(one.Endpoint!),
                EndpointPlans.Addresses(cluster.Registry.Current.Endpoints[one.Endpoint!.Id])));
            // With the containers gone, so is everything that was kept for them.
            foreach (var node in cluster.Nodes)
            {
                foreach (var endpoint in cluster.Containers.Where(one => one.NodeId == node.Id))
                    await node.Parts.Writer.RemoveAsync(endpoint);
                await node.SettleAsync();
                node.Parts.Reserve.SetDockerClaims([]);
                _containers.ForEach(one => node.Parts.Reserve.Forget($"{node.Id}-{one.Name}"));
            }
            await Eventually.True(() => cluster.Registry.Current is { Reservations.IsEmpty: true, Endpoints.IsEmpty: true });
        }

        private IEnumerable<Container> Running => _containers.Where(one => one.Endpoint is not null);

        private async Task StartAsync(Container container, int step)
        {
            var node = container.Node;
            // As the runtimes' adapters do with what a failed start left.
            foreach (var left in Own(node).Where(one => Running.All(running => running.Endpoint!.Id != one.Id)))
                await node.Parts.Writer.RemoveAsync(left);
            container.Endpoint = await (container.IsDocker
                ? node.StartDockerAsync($"step-{step}", container.Name, container.Ip)
                : node.StartNamedAsync(container.Name, container.Ip));
            container.HasRun = true;
            StartsWithoutManager += node.Link == ManagerLink.Up ? 0 : 1;
            // A node that loses its manager within moments of a first start may not have saved it; the container then loses its link.
            if (node.Parts.Journal.Find(container.Endpoint.Id)?.Edit.IsCreation != true)
                node.Follower.Save();
            ListContainers(node);
        }

        private static Task<long> StopAsync(Container container)
        {
            (var endpoint, container.Endpoint) = (container.Endpoint!, null);
            return container.Node.Parts.Writer.RemoveAsync(endpoint);
        }

        private async Task PowerCycleAsync(SimulatedNode node)
        {
            await node.StartAsync();
            _containers.FindAll(one => one.Node == node).ForEach(one => one.Endpoint = null);
            Own(node).ForEach(endpoint => node.Parts.Writer.Withdraw(endpoint.Id, "power-off"));
        }

        /// <summary>While the node is cut off, and so goes on believing that it has the addresses.</summary>
        private async Task RemoveByOperatorAsync(SimulatedNode node)
        {
            node.Link = ManagerLink.Down;
            await PowerCycleAsync(node);
            foreach (var endpoint in cluster.Containers.Where(one => one.NodeId == node.Id))
                await cluster.Registry.Endpoints.RemoveAsync(endpoint.Id, null);
        }

        private async Task ForgetAsync(Container container)
        {
            if (container.Endpoint is not null)
                await StopAsync(container);
            container.HasRun = false;
            container.Node.Parts.Reserve.Forget($"{container.Node.Id}-{container.Name}");
            ListContainers(container.Node);
        }

        private void ListContainers(SimulatedNode node) => node.Parts.Reserve.SetDockerClaims(_containers
            .Where(one => one.Node == node && one is { IsDocker: true, HasRun: true })
            .Select(one => new RestartClaim(cluster.Network.Id, one.Name, one.Ip) { IsDocker = true }));

        private static List<Endpoint> Own(SimulatedNode node) =>
            [.. node.Follower.Current.Endpoints.Values.Where(one => one.NodeId == node.Id && one.Kind == EndpointKind.Container)];
    }
}
