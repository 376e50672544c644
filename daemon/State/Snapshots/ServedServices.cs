using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Which services an endpoint serves: one, or several, each with a state, weight and check of its own. Pure.</summary>
internal static class ServedServices
{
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
            after = known.TryGetValue(services[0], out var next)
                ? AsFirst(new Backend(endpoint, further: next))
                : endpoint with { ServiceId = services[0] };
        }
        return after with { FurtherServices = [.. services.Skip(1).Select(id => known.GetValueOrDefault(id) ?? begin(id))] };
    }

    /// <summary>The same endpoint with fewer services; the first that stays becomes the first.</summary>
    public static Endpoint Keep(Endpoint endpoint, Func<string, bool> stays) =>
        Set(endpoint, [.. endpoint.Served().Where(stays)],
            _ => throw new InvalidOperationException("internal error: a service was added to an endpoint during a removal"));

    /// <summary>The same endpoint with more services, each as another version of the endpoint serves it.</summary>
    public static Endpoint Add(Endpoint endpoint, Endpoint source, IEnumerable<string> services) =>
        Set(endpoint, [.. endpoint.Served().Union(services)],
            id => source.FurtherServices.FirstOrDefault(further => further.ServiceId == id) ?? AsFurther(source, id));

    private static FurtherService AsFurther(Endpoint endpoint, string serviceId) => new()
    {
        ServiceId = serviceId,
        State = endpoint.State is EndpointState.Draining or EndpointState.Maintenance ? EndpointState.Healthy : endpoint.State,
        StateSinceUnixMs = endpoint.StateSinceUnixMs,
        RampEighths = endpoint.RampEighths,
        Weight = endpoint.Weight,
        Health = endpoint.Health,
        Labels = endpoint.Labels.Where(label => Backend.IsRegistrationLabel(label.Key)).ToDictionary(),
    };

    private static Endpoint AsFirst(Backend further) => further.Endpoint with
    {
        ServiceId = further.ServiceId,
        State = further.StoredState,
        StateSinceUnixMs = further.StateSinceUnixMs,
        RampEighths = further.RampEighths,
        Weight = further.Weight,
        Health = further.OwnCheck,
        Labels = further.Labels,
    };
}
