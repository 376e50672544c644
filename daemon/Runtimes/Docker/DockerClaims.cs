using System.Net;
using System.Text.Json.Serialization;
using System.Threading.Channels;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Tells the address reserve which containers Docker has, stopped ones included, and which addresses they ask for.</summary>
internal sealed class DockerClaims(NodeAgent agent, DockerApi docker, NetworkBindings bindings, TimeProvider time) : IAsyncDisposable
{
    private const string Name = "docker claims";
    private static readonly TimeSpan Retry = TimeSpan.FromSeconds(1), Period = TimeSpan.FromSeconds(30),
        Pause = TimeSpan.FromMilliseconds(100);
    private readonly CancellationTokenSource _stop = new();
    private readonly Channel<bool> _due = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });
    private Task _running = Task.CompletedTask;

    public void Start() => _running = Task.WhenAll(
        Supervisor.LoopAsync($"{Name} events", FollowAsync, _stop.Token, time),
        Supervisor.LoopAsync(Name, ListWhenDueAsync, _stop.Token, time));

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _stop.Dispose();
    }

    private void SetDue() => _due.Writer.TryWrite(true);

    private async Task FollowAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            try
            {
                await foreach (var entry in docker.Exists ? docker.EventsAsync(SetDue, stop) : AsyncEnumerable.Empty<DockerEvent>())
                {
                    if (entry.Action is "create" or "start" or "destroy" or "connect" or "disconnect")
                        SetDue();
                }
            }
            catch (DockerException)
            {
                // The last list stays in force. DockerFollower reports the failure.
            }
            await Task.Delay(Retry, time, stop);
        }
    }

    private async Task ListWhenDueAsync(CancellationToken stop)
    {
        // Connecting a stopped container to a network causes no event.
        await using var timer = Supervisor.Timer(Name, SetDue, Period, time);
        await foreach (var _ in _due.Reader.ReadAllAsync(stop))
        {
            try
            {
                if (docker.Exists && agent.Follower.Synced)
                    agent.Reserve.SetDockerClaims([.. (await docker.AllContainersAsync(stop)).SelectMany(ClaimsOf)]);
            }
            catch (DockerException)
            {
                // Listed again when the event stream reconnects.
            }
            await Task.Delay(Pause, time, stop);
        }
    }

    private IEnumerable<RestartClaim> ClaimsOf(DockerListedContainer container)
    {
        var snapshot = agent.Follower.Current;
        foreach (var (name, settings) in container.NetworkSettings?.Networks ?? [])
        {
            // Docker records the network's id at the container's first start, and keeps it when the network is created again.
            var network = bindings.Find(settings?.NetworkID is { Length: > 0 } id ? id : name) is { } bound
                ? snapshot.Networks.GetValueOrDefault(bound)
                : snapshot.Find(Kinds.Network, name).Value;
            // Swarm chooses its tasks' addresses, and moves them between nodes.
            if (network is null || network.Labels.ContainsKey(SwarmDriver.NetworkLabel))
                continue;
            var (ip, ip6) = (Address(settings?.IPAMConfig?.IPv4Address), Address(settings?.IPAMConfig?.IPv6Address));
            yield return new RestartClaim(network.Id, container.Id, ip, ip6) { IsDocker = true, IsNew = container.State == "created" };
        }
    }

    private static IPAddress? Address(string? text) => IPAddress.TryParse(text, out var address) ? address : null;
}

// An entry of the Engine API's GET /containers/json. Field names are Docker's.
internal sealed record DockerListedContainer(string Id, string? State, DockerListedNetworks? NetworkSettings);

internal sealed record DockerListedNetworks(Dictionary<string, DockerListedEndpoint?>? Networks);

internal sealed record DockerListedEndpoint(string? NetworkID, DockerStaticAddresses? IPAMConfig);

internal sealed record DockerStaticAddresses(string? IPv4Address, string? IPv6Address);

[JsonSerializable(typeof(List<DockerListedContainer>))]
internal sealed partial class DockerListJson : JsonSerializerContext;
