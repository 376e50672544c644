using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which services an endpoint serves: one, or several, each with a state, weight and check of its own. Pure.</summary>
internal static class ServedServices
{
    /// <summary>Labels that begin so say how one service was registered, not what the container is.</summary>
    public const string Registration = "consul.";

    /// <summary>The same endpoint behind these services; of those that it serves already, everything stays.</summary>
    /// <param name="services">Ids, the first one first; none: it serves nothing.</param>
    /// <param name="begin">How it begins to serve a further one.</param>
    public static Endpoint Set(Endpoint endpoint, IReadOnlyList<string> services, Func<string, FurtherService> begin)
    {
        if (services.Count == 0)
            return endpoint with { ServiceId = null, FurtherServices = [] };
        var known = endpoint.FurtherServices.ToDictionary(further => further.ServiceId);
        var after = endpoint;
        if (services[0] != endpoint.ServiceId)
        {
            if (endpoint.ServiceId is { } first)
                known[first] = AsFurther(endpoint, first);
            after = known.TryGetValue(services[0], out var next) ? AsFirst(endpoint, next) : endpoint with { ServiceId = services[0] };
        }
        return after with { FurtherServices = [.. services.Skip(1).Select(id => known.GetValueOrDefault(id) ?? begin(id))] };
    }

    /// <summary>The same endpoint with fewer services; the first that stays becomes the first.</summary>
    public static Endpoint Keep(Endpoint endpoint, Func<string, bool> stays) =>
        Set(endpoint, [.. endpoint.Served().Where(stays)],
            _ => throw new InvalidOperationException("internal error: a service was added to an endpoint during a removal"));

    /// <summary>An endpoint's labels as one of its further services sees them.</summary>
    public static IReadOnlyDictionary<string, string> LabelsFor(Endpoint endpoint, FurtherService further) =>
        further.Labels.Count == 0 && !endpoint.Labels.Keys.Any(IsOfService)
            ? endpoint.Labels
            : endpoint.Labels.Where(label => !IsOfService(label.Key)).Concat(further.Labels).GroupBy(label => label.Key)
                .ToDictionary(label => label.Key, label => label.Last().Value);

    private static bool IsOfService(string label) => label.StartsWith(Registration, StringComparison.Ordinal);

    private static bool IsDecided(EndpointState state) => state is EndpointState.Draining or EndpointState.Maintenance;

    private static FurtherService AsFurther(Endpoint endpoint, string serviceId) => new()
    {
        ServiceId = serviceId,
        State = IsDecided(endpoint.State) ? EndpointState.Healthy : endpoint.State,
        StateSinceUnixMs = endpoint.StateSinceUnixMs,
        RampEighths = endpoint.RampEighths,
        Weight = endpoint.Weight,
        Health = endpoint.Health,
        Labels = endpoint.Labels.Where(label => IsOfService(label.Key)).ToDictionary(label => label.Key, label => label.Value),
    };

    private static Endpoint AsFirst(Endpoint endpoint, FurtherService further) => endpoint with
    {
        ServiceId = further.ServiceId,
        State = IsDecided(endpoint.State) ? endpoint.State : further.State,
        StateSinceUnixMs = IsDecided(endpoint.State) ? endpoint.StateSinceUnixMs : further.StateSinceUnixMs,
        RampEighths = further.RampEighths,
        Weight = further.Weight ?? endpoint.Weight,
        Health = further.Health,
        Labels = LabelsFor(endpoint, further),
    };
}
