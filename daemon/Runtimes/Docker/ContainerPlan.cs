using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>From what Docker says of a container to what its endpoint is to be called and to belong to. Pure.</summary>
internal static class ContainerPlan
{
    private const int ShortIdLength = 12;

    /// <returns>
    /// What to change, null when nothing; and what could not be done, null when everything could.
    /// </returns>
    public static (EndpointUpdateRequest? Change, string? Problem) Plan(Snapshot snapshot, Endpoint endpoint, DockerContainer container,
        DockerContainerEndpoint docker)
    {
        DriverOptions options;
        try
        {
            // What was said of this one endpoint goes before what was said of the container.
            options = DriverOptions.From(endpoint.Labels).Or(DriverOptions.From(container.Config?.Labels ?? []));
        }
        catch (RegistryException e)
        {
            return (null, e.Message);
        }
        var network = snapshot.Networks[endpoint.NetworkId];
        var (services, problem) = Services(snapshot, network, options.Service);
        // Compose and people name containers as they like; a service's name stays with its members.
        var unknown = problem is not null;
        IReadOnlyList<string> before = [.. endpoint.Served()];
        var member = unknown ? before : services;
        var own = Label(container.Name.TrimStart('/'));
        var name = options.Name ?? FreeName(snapshot, endpoint, network, own, member);
        var aliases = (options.Aliases ?? [])
            .Concat((docker.Aliases ?? []).Where(
                alias => !container.Id.StartsWith(alias, StringComparison.Ordinal) || alias.Length != ShortIdLength).SelectMany(Called))
            .Concat(Called(container.Name.TrimStart('/')))
            .OfType<string>()
            .Where(alias => alias != name)
            .Distinct()
            .ToList();
        if (aliases.Append(name).FirstOrDefault(IsTaken) is { } taken)
        {
            // What it is called already goes on until it is started anew.
            aliases.RemoveAll(alias => IsTaken(alias) && !endpoint.Aliases.Contains(alias));
            problem ??= $"'{taken}' on network '{network.Name}' is the name of service " +
                $"'{ServedNames.OwnerOf(snapshot, network, taken)!.Name}', and the container is not one of its backends: " +
                $"add the label overlaynet.service={taken}, or rename the container";
        }
        var labels = new Dictionary<string, string>(endpoint.Labels) { [RuntimeLabels.DockerContainer] = container.Id };
        var change = new EndpointUpdateRequest
        {
            Name = name == endpoint.Name ? null : name,
            Aliases = aliases.SequenceEqual(endpoint.Aliases) ? null : aliases,
            // A service that is not there (yet) leaves the endpoint as it is.
            Service = unknown || services.SequenceEqual(before) ? null : string.Join(',', services),
            Weight = options.Weight is { } weight && weight != endpoint.Weight
                && endpoint.Labels.GetValueOrDefault(RuntimeLabels.DockerContainer) is null ? weight : null,
            Labels = endpoint.Labels.GetValueOrDefault(RuntimeLabels.DockerContainer) == container.Id ? null : labels,
        };
        return (change == new EndpointUpdateRequest() ? null : change, problem);

        bool IsTaken(string alias) => ServedNames.OwnerOf(snapshot, network, alias) is { } owner && !member.Contains(owner.Id);
    }

    /// <summary>A name with hyphens for what labels cannot have, and the name as Docker's own resolver knows it (<c>my_db</c>,
    /// <c>db.example.com</c>).</summary>
    private static IEnumerable<string?> Called(string name)
    {
        yield return Label(name);
        var exact = name.ToLowerInvariant();
        if (IsHostName(exact))
            yield return exact;
    }

    /// <summary>Whether releases before underscores and dots refuse the alias.</summary>
    public static bool IsNewForm(string alias) => alias.Contains('_') || alias.Contains('.');

    private static bool IsHostName(string name)
    {
        try
        {
            return Names.HostNames("name", [name]).Count == 1;
        }
        catch (RegistryException)
        {
            return false;
        }
    }

    /// <summary>Letters that a DNS label cannot have become hyphens; null when nothing is left.</summary>
    public static string? Label(string name)
    {
        var label = string.Concat(name.ToLowerInvariant().Select(c => char.IsAsciiLetterOrDigit(c) ? c : '-')).Trim('-');
        label = label[..Math.Min(label.Length, Names.MaxLabel)].TrimEnd('-');
        return label is "" or "tasks" ? null : label;
    }

    /// <param name="references">Names or ids with commas between them; null: none.</param>
    private static (IReadOnlyList<string> Ids, string? Problem) Services(Snapshot snapshot, Network network, string? references)
    {
        var found = new List<string>();
        foreach (var reference in references?.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries) ?? [])
        {
            if (snapshot.Find(Kinds.Service, reference, network.Id).Value is not { } service)
                return ([], $"network '{network.Name}' has no service '{reference}': create it with 'overlaynet service create " +
                    $"--network {network.Name} {reference}', and the container joins automatically");
            if (!found.Contains(service.Id))
                found.Add(service.Id);
        }
        return (found, null);
    }

    /// <summary>Two Dockers may each have a container of the same name: the later one's has its node's name behind, and the name itself as
    /// an alias.</summary>
    private static string FreeName(Snapshot snapshot, Endpoint endpoint, Network network, string? own, IReadOnlyList<string> member)
    {
        if (own is null)
            return endpoint.Name;
        if (IsFree(own))
            return own;
        var node = snapshot.Nodes.GetValueOrDefault(endpoint.NodeId)?.Name ?? endpoint.NodeId;
        var longer = $"{own[..Math.Min(own.Length, Names.MaxLabel - Math.Min(node.Length, Names.MaxLabel - 2) - 1)]}-{node}";
        return Label(longer) is { } label && IsFree(label) ? label : endpoint.Name;

        bool IsFree(string name) =>
            (name == endpoint.Name || ServedNames.OwnerOf(snapshot, network, name) is not { } owner || member.Contains(owner.Id))
                && snapshot.EndpointsNamed(name, network).All(other => other.Id == endpoint.Id || other.Kind != EndpointKind.Container);
    }
}
