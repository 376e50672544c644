using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// The names of one network. Services' and endpoints' own names and aliases are asked for alike: a service's belong to it and to its
/// members; endpoints may share an alias among themselves.
/// </summary>
internal static class ServedNames
{
    /// <summary>The service that a name belongs to.</summary>
    public static Service? OwnerOf(Snapshot snapshot, Network network, string name) =>
        snapshot.ServicesCalled(network, name).FirstOrDefault();

    /// <summary>Refuses an endpoint that would answer in the place of a service it is no member of; the guards keep it so until it is
    /// written.</summary>
    /// <param name="before">What it is called already goes on; null: it is new.</param>
    public static void Check(Draft draft, Network network, Endpoint endpoint, Endpoint? before)
    {
        var known = before is not null && before.Served().SequenceEqual(endpoint.Served())
            ? before.Aliases.Append(before.Name).ToHashSet()
            : [];
        foreach (var name in endpoint.Aliases.Append(endpoint.Name).Where(name => !known.Contains(name)).Distinct())
        {
            if (OwnerOf(draft.Snapshot, network, name) is not { } service)
                draft.GuardUnchanged(Keys.ServiceName(network.Id, name));
            else if (!endpoint.Serves(service.Id))
                throw Refuse.Conflict("name-taken", name == endpoint.Name ? "name" : "aliases", name,
                    $"the name belongs to service '{service.Name}' of network '{network.Name}', " +
                        "and this endpoint is not a backend of that service",
                    $"choose another name, or add the endpoint to the service with --service {service.Name}");
        }
    }

    /// <summary>Refuses a service whose name an endpoint has that is no member of it. What a container's runtime named is settled by its
    /// follower.</summary>
    /// <param name="before">What it is called already goes on; null: it is new.</param>
    public static void Check(Draft draft, Network network, Service service, Service? before)
    {
        var names = service.Aliases.Append(service.Name).Except(before?.Aliases.Append(before.Name) ?? []).ToHashSet();
        foreach (var name in names)
        {
            if (draft.Snapshot.EndpointsCalled(network, name).FirstOrDefault(
                one => one.Kind == EndpointKind.Container && !one.Serves(service.Id) && !RuntimeLabels.IsFollowed(one)) is { } endpoint)
                throw Refuse.Conflict("name-taken", name == service.Name ? "name" : "aliases", name,
                    $"endpoint '{endpoint.Name}' of network '{network.Name}' already has this name or alias",
                    "choose another name, or detach that endpoint, create the service, and attach the endpoint again with --service");
            draft.GuardUnchanged(Keys.EndpointName(network.Id, name));
        }
    }
}
