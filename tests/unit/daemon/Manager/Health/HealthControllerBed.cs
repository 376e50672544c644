using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Health;

/// <summary>A health controller on a registry whose clock the test moves. Service web has one endpoint on each of three nodes.</summary>
public abstract class HealthControllerBed : IAsyncLifetime
{
    private protected Dictionary<string, CheckStanding> Standings { get; } = [];

    private protected IReadOnlyList<PassiveSign> Signs { get; set; } = [];

    private protected Func<Node, bool> HostAnswers { get; set; } = _ => true;

    private protected RegistryFixture Fixture { get; private set; } = null!;

    private protected HealthController Controller { get; private set; } = null!;

    private protected Service Web { get; private set; } = null!;

    public async ValueTask InitializeAsync()
    {
        Fixture = await RegistryFixture.StartAsync(nodes: 3);
        await Fixture.NetworkAsync(subnet: "10.1.0.0/16");
        Web = (await Fixture.Registry.Services.CreateAsync(
            new ServiceCreateRequest { Name = "web", Network = "net", Ports = ["80"], Health = ["http:/"] })).Value;
        var hosts = new HostProber((node, _) => Task.FromResult(HostAnswers(node)), Fixture.Time);
        Controller = new HealthController(Fixture.Registry, hosts, Fixture.Events, Fixture.Time, NullLoggerFactory.Instance);
        for (var node = 1; node <= 3; node++)
            await AddAsync($"web{node}", node);
        await Round();
    }

    public async ValueTask DisposeAsync()
    {
        await Controller.DisposeAsync();
        await Fixture.DisposeAsync();
        GC.SuppressFinalize(this);
    }

    private protected async Task AddAsync(string name, int node, bool? passing = true)
    {
        await Fixture.EndpointAsync(name, node: node, service: "web");
        if (passing is { } verdict)
            SetResult(name, node, verdict, CheckOutcome.Pass);
    }

    private protected void SetResult(string name, int node, bool? passing, CheckOutcome outcome) =>
        Standings[$"{node}/{name}"] = new CheckStanding
        {
            EndpointId = $"id-{name}-net",
            Passing = passing,
            Outcome = outcome,
            InARow = 3,
            Reason = outcome == CheckOutcome.Pass ? "" : $"{outcome}",
            AtUnixMs = Fixture.Time.GetUtcNow().ToUnixTimeMilliseconds(),
        };

    /// <summary>Time goes by, with heartbeats and reports each second.</summary>
    private protected async Task Pass(TimeSpan time, int except = 0, int distrusted = 0, long flows = 0)
    {
        var step = time < TimeSpan.FromSeconds(1) ? time : TimeSpan.FromSeconds(1);
        for (var gone = TimeSpan.Zero; gone < time; gone += step)
        {
            Fixture.Time.Advance(step);
            await Round(except, distrusted, flows);
        }
    }

    private protected async Task Round(int except = 0, int distrusted = 0, long flows = 0)
    {
        for (var node = 1; node <= 3; node++)
        {
            if (node == except)
                continue;
            var id = RegistryFixture.Node(node).Id;
            await Fixture.Registry.Heartbeats.ReceiveAsync(
                new HeartbeatRequest { NodeId = id, AppliedRevision = Fixture.Registry.Current.Revision });
            Controller.Report(new HealthReport
            {
                NodeId = id,
                Full = true,
                Distrusted = node == distrusted,
                Standings =
                    [.. Standings.Where(entry => entry.Key.StartsWith($"{node}/", StringComparison.Ordinal)).Select(entry => entry.Value)],
                Signs = node == 3 ? Signs : [],
                Flows = node == 2 && flows > 0 ? new Dictionary<string, long> { ["id-web1-net"] = flows } : new Dictionary<string, long>(),
                FlowsRevision = Fixture.Registry.Current.Revision,
            });
        }
        // A second round: what the first one asked of peers may be answered already.
        await Controller.UpdateAsync();
        await Controller.UpdateAsync();
    }

    private protected IReadOnlyList<string> Asked(int node) =>
        [.. Controller.TasksAsync(RegistryFixture.Node(node).Id, -1, TimeSpan.Zero, CancellationToken.None).Result.Tasks.Select(
            task => task.EndpointId["id-".Length..])];

    private protected NodeState NodeStateOf(int node) => Fixture.Registry.Current.Nodes[RegistryFixture.Node(node).Id].State;

    private protected Endpoint Of(string name) => Fixture.Registry.Current.Endpoints[$"id-{name}-net"];

    private protected EndpointState State(string name) => Of(name).State;
}
