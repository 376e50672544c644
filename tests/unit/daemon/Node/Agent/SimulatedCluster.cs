using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Agent;

/// <summary>A registry with the dual-stack network 'net' and three <see cref="SimulatedNode"/>s, n1 to n3. n1 is the manager.</summary>
internal sealed class SimulatedCluster(TempDirectory directory, SqliteStore store, ClusterRegistry registry, Network network,
    List<SimulatedNode> nodes) : IAsyncDisposable
{
    public ClusterRegistry Registry => registry;
    public Network Network => network;
    public IReadOnlyList<SimulatedNode> Nodes => nodes;
    public IEnumerable<Endpoint> Containers => registry.Current.Endpoints.Values.Where(one => one.Kind == EndpointKind.Container);

    /// <param name="speed">How much faster than real time the timeouts and retries run.</param>
    public static async Task<SimulatedCluster> StartAsync(string subnet = "10.5.0.0/24", int speed = 1, bool olderManager = false)
    {
        var (directory, time) = (new TempDirectory(), new FastTime(speed));
        var store = SqliteStore.Open(new SqliteStoreOptions { Path = directory.File("registry.db") });
        var registry = await ClusterRegistry.StartAsync(store,
            new ClusterRegistryOptions { Time = time, NodeTimeout = TimeSpan.FromDays(1) });
        var nodes = new List<SimulatedNode>();
        for (var i = 1; i <= 3; i++)
        {
            var node = RegistryFixture.Node(i) with { Version = "1", Features = olderManager && i == 1 ? [] : [Reserves.Feature] };
            nodes.Add(new SimulatedNode(registry, (await registry.Nodes.RegisterAsync(node)).Value.Id, time));
        }
        var network = await registry.Networks.CreateAsync(
            new NetworkCreateRequest { Name = "net", Subnet = subnet, Subnet6 = "fd00:5::/64" });
        foreach (var node in nodes)
        {
            await node.StartAsync();
            await node.SettleAsync();
        }
        return new SimulatedCluster(directory, store, registry, network.Value, nodes);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var node in nodes)
        {
            await node.StopAsync();
            node.Dispose();
        }
        await registry.DisposeAsync();
        await store.DisposeAsync();
        directory.Dispose();
    }

    private sealed class FastTime(int speed) : TimeProvider
    {
        public override long TimestampFrequency => base.TimestampFrequency / speed;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            base.CreateTimer(callback, state, Scale(dueTime), Scale(period));

        private TimeSpan Scale(TimeSpan span) => span == Timeout.InfiniteTimeSpan ? span : span / speed;
    }
}
