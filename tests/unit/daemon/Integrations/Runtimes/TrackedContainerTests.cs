using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

/// <summary>One container of a scripted runtime, with a real registry.</summary>
public sealed class TrackedContainerTests : IAsyncLifetime, IRuntimeEndpoints
{
    private static readonly DockerContainer Healthy = new()
    {
        Id = "c1",
        Name = "/web1",
        Config = new() { Labels = new() { ["overlaynet.service"] = "web" } },
        State = new() { Running = true },
    };

    private RegistryFixture _fixture = null!;
    private TrackedContainer _tracked = null!;
    private Task<DockerContainer?> _answer = Task.FromResult<DockerContainer?>(Healthy);
    private bool _refusesServices;

    public IEnumerable<Endpoint> All => _fixture.Registry.Current.Endpoints.Values.Where(one => one.Kind == EndpointKind.Container);

    private RuntimeState State => RuntimeStates.Of(All.Single());

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync();
        await _fixture.NetworkAsync();
        await _fixture.ServiceAsync();
        await AttachAsync();
        _tracked = Track();
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Fact]
    public async Task A_stop_signal_is_stored_while_an_inspection_blocks_and_its_answer_does_not_undo_that()
    {
        await RefreshAsync();
        var answer = new TaskCompletionSource<DockerContainer?>();
        _answer = answer.Task;
        var refresh = RefreshAsync();

        await SignalAsync();
        Assert.Equal(RuntimeState.Stopping, State);

        answer.SetResult(Healthy);
        await refresh;
        Assert.Equal(RuntimeState.Stopping, State);
    }

    [Fact]
    public async Task A_stop_outlasts_a_restart_of_the_daemon_and_ends_if_the_container_survives()
    {
        await RefreshAsync();
        await SignalAsync();

        _tracked = Track();
        await RefreshAsync();
        Assert.Equal(RuntimeState.Stopping, State);

        _fixture.Time.Advance(TimeSpan.FromSeconds(41));
        await RefreshAsync();
        Assert.Equal(RuntimeState.Running, State);
    }

    [Fact]
    public async Task An_inspection_of_the_previous_run_does_not_admit_a_new_endpoint()
    {
        await RefreshAsync();
        await _fixture.Registry.Endpoints.RemoveAsync(All.Single().Id, null);
        _fixture.Time.Advance(TimeSpan.FromSeconds(1));
        await AttachAsync();

        await _tracked.ApplyAsync();
        Assert.Equal(RuntimeState.Starting, State);

        await RefreshAsync();
        Assert.Equal(RuntimeState.Running, State);
    }

    [Fact]
    public async Task A_refused_service_is_reported_and_the_state_is_stored()
    {
        _refusesServices = true;
        await RefreshAsync();
        Assert.Equal(RuntimeState.Running, State);
        Assert.Contains("earlier release", _tracked.Problem, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_label_on_a_container_that_shares_anothers_network_is_reported()
    {
        await _fixture.Registry.Endpoints.RemoveAsync(All.Single().Id, null);
        await RefreshAsync();
        Assert.Null(_tracked.Problem);

        _answer = Task.FromResult<DockerContainer?>(Healthy with { HostConfig = new() { NetworkMode = "container:c2" } });
        await RefreshAsync();
        Assert.Contains("overlaynet.service has no effect", _tracked.Problem, StringComparison.Ordinal);
    }

    string? IRuntimeEndpoints.ContainerOf(Endpoint endpoint) => Healthy.Id;

    IEnumerable<ContainerEndpoint> IRuntimeEndpoints.Of(DockerContainer container) => All.Select(one => new ContainerEndpoint(one, null));

    Task IRuntimeEndpoints.UpdateAsync(Endpoint endpoint, EndpointUpdateRequest change) => _refusesServices && change.Service is not null
        ? throw Refuse.Conflict("node-too-old", "service", change.Service, "a node runs an earlier release", "upgrade it")
        : _fixture.Registry.Endpoints.UpdateAsync(endpoint.Id, null, change);

    private TrackedContainer Track() => new(this, () => _fixture.Registry.Current, () => _answer, _fixture.Time);

    private async Task AttachAsync() => await _fixture.Registry.Endpoints.CreateAsync(
        RegistryFixture.Endpoint("web1") with { Labels = RuntimeStates.With(null, RuntimeState.Starting) });

    private async Task RefreshAsync()
    {
        await _tracked.InspectAsync();
        await _tracked.ApplyAsync();
    }

    private Task SignalAsync()
    {
        _tracked.RecordSignal(StopSignals.Term, _fixture.Time.GetUtcNow());
        return _tracked.ApplyAsync();
    }
}
