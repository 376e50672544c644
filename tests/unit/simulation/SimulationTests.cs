using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Simulation.Etcd;
using OverlayNet.Simulation.Machines;
using OverlayNet.Simulation.Scenarios;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.UnitTests.Simulation;

/// <summary>The simulation's store passes the same suite as SQLite and real etcd.</summary>
public sealed class SimulatedStoreConformance : StoreConformance
{
    protected override async Task<IRegistryStore> OpenAsync() => await EtcdStore.CreateAsync(
        FakeDatabases.Alone(FakeRaft.NewCluster(1, "alone", ""), _ => { }, TimeProvider.System), new StoreIdentity("test", 1), []);
}

/// <summary>
/// Runs the simulation as a program, because it needs a thread pool of its own; see docs/develop/internals/simulation.md.
/// </summary>
public sealed class SimulationTests(ITestOutputHelper output)
{
    private static readonly Lazy<CommandResult> Scenarios = new(() => Simulate(TimeSpan.FromMinutes(5), "scenarios"));

    public static TheoryData<string> ScenarioNames => [.. Scenario.All.Select(scenario => scenario.Name)];

    [Theory]
    [MemberData(nameof(ScenarioNames))]
    public void A_written_scenario_passes(string name) =>
        Assert.Equal($"{name} passes", Scenarios.Value.Lines.Single(line => line.StartsWith($"{name} ", StringComparison.Ordinal)));

    [Fact]
    public void Fixed_seeds_violate_nothing_and_give_the_same_histories_every_time()
    {
        var runs = Enumerable.Range(0, 2).Select(_ => Run(TimeSpan.FromMinutes(5), "run", "2", "4")).ToList();

        Assert.Single(runs.Select(run => run.Lines.Single(line => line.StartsWith("fingerprint", StringComparison.Ordinal))).Distinct());
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Half_an_hour_on_new_seeds_violates_nothing()
    {
        var steps = Run(TimeSpan.FromMinutes(40), "soak", $"{Random.Shared.Next(1 << 30)}", "30").Lines
            .Single(line => line.StartsWith("steps:", StringComparison.Ordinal));

        Assert.DoesNotMatch(" [0-4](,|$)", steps);
    }

    private static CommandResult Simulate(TimeSpan timeout, params string[] arguments) =>
        Commands.Run(timeout, "dotnet", [typeof(FakeRaft).Assembly.Location, .. arguments]);

    private CommandResult Run(TimeSpan timeout, params string[] arguments)
    {
        var result = Simulate(timeout, arguments);
        output.WriteLine(result.Output);
        return result.Succeeded();
    }
}
