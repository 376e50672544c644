using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>What Docker or podman reports about a container.</summary>
[JsonConverter(typeof(CamelCaseEnumConverter<RuntimeState>))]
public enum RuntimeState
{
    /// <summary>The runtime gives no reason to withhold traffic, or reports nothing.</summary>
    Running,

    /// <summary>The container has not passed its HEALTHCHECK since it started, or the runtime has not been asked yet.</summary>
    Starting,

    /// <summary>The container has passed its HEALTHCHECK before, and fails it now.</summary>
    Unhealthy,
    Stopping,
    Paused,
}

/// <summary>
/// Stores a <see cref="RuntimeState"/> as a label of the endpoint. Managers of every release store labels unchanged, and a label cannot
/// overwrite what operators and health checks store in <see cref="Endpoint.State"/>.
/// </summary>
public static class RuntimeStates
{
    public const string Label = "overlaynet.runtime.state";

    /// <summary>Among <see cref="Node.Features"/>: the node's daemon keeps <see cref="Label"/> up to date.</summary>
    public const string Feature = "runtime-state";

    /// <param name="node">The endpoint's node. After a downgrade nothing updates the label, so it no longer counts.</param>
    public static RuntimeState Of(Endpoint endpoint, Node? node = null)
    {
        var state = endpoint.Labels.GetValueOrDefault(Label) switch
        {
            "starting" => RuntimeState.Starting,
            "unhealthy" => RuntimeState.Unhealthy,
            "stopping" => RuntimeState.Stopping,
            "paused" => RuntimeState.Paused,
            _ => RuntimeState.Running,
        };
        return state == RuntimeState.Running || node is not { Version.Length: > 0 } || node.Features.Contains(Feature)
            ? state
            : RuntimeState.Running;
    }

    public static string Text(this RuntimeState state) => state.ToString().ToLowerInvariant();

    /// <summary>A copy of the labels that has this state.</summary>
    public static Dictionary<string, string> With(IReadOnlyDictionary<string, string>? labels, RuntimeState state) =>
        new(labels ?? NoLabels.Instance) { [Label] = state.Text() };

    /// <returns>Null for <see cref="RuntimeState.Running"/>.</returns>
    public static string? Explain(this RuntimeState state) => state switch
    {
        RuntimeState.Starting => "the container is starting: its runtime has not reported it as healthy yet",
        RuntimeState.Unhealthy => "the container fails its HEALTHCHECK",
        RuntimeState.Stopping => "the container has received a stop signal",
        RuntimeState.Paused => "the container is paused",
        _ => null,
    };

    /// <summary>A backend's state for tables. 'stopping' and 'paused' are more precise than the 'draining' that they cause.</summary>
    public static string Display(EndpointState state, RuntimeState runtime) =>
        state == EndpointState.Draining && runtime is RuntimeState.Stopping or RuntimeState.Paused
            ? runtime.Text()
            : state.ToString().ToLowerInvariant();
}
