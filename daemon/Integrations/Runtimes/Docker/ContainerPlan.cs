using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>One of a container's endpoints.</summary>
/// <param name="Docker">Docker's view of it; null for podman, whose plugins have named the endpoint already.</param>
internal sealed record ContainerEndpoint(Endpoint Endpoint, DockerContainerEndpoint? Docker)
{
    /// <summary>The label that gets the container's id when the container is first inspected.</summary>
    public string IdLabel => Docker is null && !Endpoint.Labels.ContainsKey(RuntimeLabels.DockerContainer)
        ? RuntimeLabels.PodmanContainer
        : RuntimeLabels.DockerContainer;

    /// <summary><c>overlaynet attach</c> has given it to the container, and has chosen its names and services.</summary>
    public bool FollowsStateOnly { get; init; }

    public bool IsFromPodmanPlugin => Docker is null && !FollowsStateOnly;

    public bool WasInspected => Endpoint.Labels.ContainsKey(IdLabel);
}

/// <summary>Derives the names, services, weight and runtime state of a container's endpoints from what its runtime reports. Pure.</summary>
/// <param name="endpoints">All of the container's endpoints.</param>
internal sealed class ContainerPlan(Snapshot snapshot, DockerContainer container, IReadOnlyList<ContainerEndpoint> endpoints)
{
    private string? ComposeService => container.Config?.Labels?.GetValueOrDefault(ComposeLabels.Service);

    /// <returns>The change (null: none), and a setting that could not be applied (null: none).</returns>
    public (EndpointUpdateRequest? Change, string? Problem) For(ContainerEndpoint attached, RuntimeState state)
    {
        var endpoint = attached.Endpoint;
        var change = new EndpointUpdateRequest { Labels = Labels(attached, state) };
        if (attached.FollowsStateOnly)
            return (OrNull(change), null);
        DriverOptions options;
        try
        {
            // The endpoint's driver options override the container's labels.
            options = IsOneOff(attached) ? new() : DriverOptions.From(endpoint.Labels, container.Config?.Labels ?? []);
        }
        catch (RegistryException e)
        {
            return (OrNull(change), e.Message);
        }
        var network = snapshot.Networks[endpoint.NetworkId];
        // A container's labels never change, so services are only added. Others may come from an operator or through Consul's API.
        // A one-off container leaves those that an inherited driver option has put it in.
        var kept = IsOneOff(attached) && !attached.WasInspected ? [] : endpoint.Served();
        var services = kept.Union(ContainerNames.Services(snapshot, network, options.Service).Ids).ToList();
        var joins = !services.SequenceEqual(endpoint.Served());
        var names = new ContainerNames(snapshot, network, endpoint.NodeId, services);
        var own = container.Name.TrimStart('/');
        var name = attached.Docker is null && options.Name is null ? endpoint.Name : names.Rename(endpoint, options.Name ?? own);
        var reported = (attached.Docker is { } docker ? docker.Aliases ?? [] : endpoint.Aliases)
            // Compose adds this alias itself. On a shared network it may be another project's service, so the import chose another name.
            .Where(alias => alias != ComposeService || services.Count == 0 || !names.IsOfAnotherService(alias));
        // When an endpoint joins a service, the registry refuses aliases that other services have taken in the meantime.
        var (aliases, reserved) = names.Aliases(name,
            [
                .. options.Aliases ?? [], .. reported.Append(own).Append(options.Name ?? own).SelectMany(ContainerNames.Spellings),
                .. HostNames(attached.Docker),
            ],
            joins ? [] : endpoint.Aliases);
        change = change with
        {
            Name = name == endpoint.Name ? null : name,
            Aliases = aliases.ToHashSet().SetEquals(endpoint.Aliases) ? null : aliases,
            Service = joins ? string.Join(',', services) : null,
            // Only once, so that 'endpoint set-weight' lasts.
            Weight = !attached.WasInspected && options.Weight != endpoint.Weight ? options.Weight : null,
        };
        return (OrNull(change), MissingService(options.Service, network) ?? DroppedNameServers() ?? SharedPort(attached)
            ?? (reserved is null ? null : $"{reserved} (the label {DriverOptions.ServiceKey} adds a container to a service)"));
    }

    private static EndpointUpdateRequest? OrNull(EndpointUpdateRequest change) => change == new EndpointUpdateRequest() ? null : change;

    /// <summary>
    /// A container of <c>docker compose run</c> has its Compose service's labels, but runs another command. Compose gives it the
    /// service's name only with <c>--use-aliases</c>.
    /// </summary>
    private bool IsOneOff(ContainerEndpoint attached) => container.Config?.Labels is { } labels
        && ComposeLabels.IsOneOff(labels)
        && !(attached.Docker?.Aliases ?? attached.Endpoint.Aliases).Contains(ComposeService ?? "");

    /// <returns>Null: they are up to date.</returns>
    private Dictionary<string, string>? Labels(ContainerEndpoint attached, RuntimeState state)
    {
        var labels = RuntimeStates.With(attached.Endpoint.Labels, state);
        labels[attached.IdLabel] = container.Id;
        labels.Remove(PolicyNames.RuntimeGroupsLabel);
        if (ContainerGroups.Of(container.Config?.Labels) is { Length: > 0 } groups)
            labels[PolicyNames.RuntimeGroupsLabel] = groups;
        if (container.HostConfig is { } host)
            labels[RedirectedContainer.UpstreamsLabel] = host.Dns is { Count: > 0 } ? RedirectedContainer.OwnUpstreams
                : container.UsesHostServers ? RedirectedContainer.HostUpstreams
                : RedirectedContainer.DefaultUpstreams;
        if (attached.IsFromPodmanPlugin && RelayedNameServers() is [_, ..] servers)
            labels[RedirectedContainer.ServersLabel] = string.Join(',', servers);
        if (attached.Docker is not null && RelayedNameServers() is [_, ..] given)
            labels[RedirectedContainer.DockerServersLabel] = string.Join(',', given);
        return labels.ToHashSet().SetEquals(attached.Endpoint.Labels) ? null : labels;
    }

    private IEnumerable<string> HostNames(DockerContainerEndpoint? docker)
    {
        var (host, domain) = (container.Config?.Hostname ?? "", container.Config?.Domainname ?? "");
        var names = (docker?.DNSNames ?? []).Except(docker?.Aliases ?? []).Append(host)
            .Append(host.Length > 0 && domain.Length > 0 ? $"{host}.{domain}" : "");
        // With --uts host the name is the host's, and must keep resolving to the host.
        return names.Where(name => container.HostConfig?.UTSMode != "host" || name != host)
            .Select(name => ContainerNames.Spellings(name).LastOrDefault()).OfType<string>().Where(name => name != "localhost");
    }

    /// <summary>
    /// podman gives a container either its <c>--dns</c> servers or ours, so the daemon relays to them. It reaches only addresses
    /// outside the container, and need not relay if it is the first server itself.
    /// </summary>
    private List<IPAddress> RelayedNameServers() => IsNodeResolverFirst ? [] :
    [
        .. (container.HostConfig?.Dns ?? []).Select(text => IPAddress.TryParse(text, out var address) ? address : null).OfType<IPAddress>()
            .Where(address => !IPAddress.IsLoopback(address) && !address.IsIPv6LinkLocal
                && !NodeResolver.DefaultAddresses.Contains(address)),
    ];

    private bool IsNodeResolverFirst => container.HostConfig?.Dns is [var first, ..]
        && NodeResolver.DefaultAddresses.Contains(Prefixes.ParseAddress(first));

    /// <summary>With CNI, the container asks its <c>--dns</c> servers itself, and only IPv4 queries can be redirected.</summary>
    private string? DroppedNameServers() => container.HostConfig?.Dns is [_, ..] servers && !IsNodeResolverFirst
        && endpoints.All(one => one.IsFromPodmanPlugin) && !RelayedNameServers().Exists(server => Prefixes.Bits(server) == 32
            || endpoints.All(one => one.Endpoint.Labels.ContainsKey(RuntimeLabels.NetavarkContainer)))
        && !endpoints.All(one => one.Endpoint.Labels.ContainsKey(PluginLabels.NoDns))
            ? $"--dns {string.Join(',', servers)} cannot be combined with the cluster's names: give an IPv4 address outside the container"
            : null;

    /// <summary>Docker opens the ports of <c>-p</c> itself, and does not see those of services.</summary>
    private string? SharedPort(ContainerEndpoint attached) => attached.Docker is null ? null : (
        from mapping in container.NetworkSettings?.Ports ?? []
        from binding in mapping.Value ?? []
        from service in snapshot.Services.Values
        from port in service.Ports
        let own = HostPorts.Parse($"{binding.HostIp}:{binding.HostPort}:{mapping.Key}", out _)
        where port.Mode != PublishMode.Host && own?.AsServicePort().Overlaps(port) == true
        orderby service.Name
        select $"its port {binding.HostPort} is also published by service '{service.Name}', and only one of them gets the port's " +
            "traffic on this host: publish another port").FirstOrDefault();

    /// <summary>A service in the label may be on any of the container's networks.</summary>
    private string? MissingService(string? references, Network network)
    {
        // The endpoints of a container that starts on several networks appear one after the other.
        if (container.State?.Running == false)
            return null;
        var networks = endpoints.Select(one => snapshot.Networks[one.Endpoint.NetworkId]).OrderBy(one => one.Name, StringComparer.Ordinal)
            .ToList();
        var missing = (references ?? "").Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .FirstOrDefault(reference => networks.TrueForAll(one => snapshot.Find(Kinds.Service, reference, one.Id).Value is null));
        if (missing is null)
            return null;
        var subject = networks.Count > 1
            ? $"networks {string.Join(", ", networks.Select(one => $"'{one.Name}'"))} have"
            : $"network '{network.Name}' has";
        return $"{subject} no service '{missing}': create it with " +
            $"'overlaynet service create --network {(networks.Count > 1 ? "NETWORK" : network.Name)} {missing}', " +
            "and the container joins automatically";
    }
}
