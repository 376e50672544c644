using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Planners;

/// <summary>A container whose queries to its runtime's resolver are to reach this node's resolver first.</summary>
/// <param name="Netns">A path of its network namespace, which may not exist yet.</param>
/// <param name="NetnsIdentity">As in <see cref="Endpoint.NetnsIdentity"/>.</param>
/// <param name="Links">Its networks, oldest attachment first. Queries use the first one whose interface is up.</param>
public sealed record RedirectedContainer(string Netns, string? NetnsIdentity, IReadOnlyList<RedirectLink> Links)
{
    /// <summary>An endpoint label that says whether the container was started with <c>--dns</c> (<see cref="OwnUpstreams"/>).</summary>
    public const string UpstreamsLabel = "overlaynet.docker.dns", OwnUpstreams = "own", DefaultUpstreams = "default";

    /// <summary>Instead of <see cref="DefaultUpstreams"/>, if the runtime's default is known to be the host's servers.</summary>
    public const string HostUpstreams = "host";

    /// <summary>An endpoint label with those <c>--dns</c> servers of a podman container that queries can be relayed to.</summary>
    public const string ServersLabel = "overlaynet.podman.dns";

    /// <summary>The same for a Docker container.</summary>
    public const string DockerServersLabel = "overlaynet.docker.dns-servers";

    /// <summary>False: it was attached by its process ID, and only its namespace shows whether Docker runs it.</summary>
    public bool IsAttachedByDocker { get; init; }

    /// <summary>All its overlay networks are internal.</summary>
    public bool IsInternal { get; init; }

    /// <summary>It was started with <c>--dns</c>. Null: Docker has not said yet.</summary>
    public bool? HasOwnUpstreams { get; init; }

    /// <summary>Its runtime would ask the host's servers, which this node's resolver can do as well.</summary>
    public bool HasHostUpstreams { get; init; }

    /// <summary>Its namespace is not in /run/netns, where Docker puts none.</summary>
    public bool MayHaveDockerResolver { get; init; }

    /// <summary>A runtime that may also put it on a bridge has given it our name servers.</summary>
    public bool MayBeOnBridge { get; init; }

    /// <summary>The host's addresses on the container's bridges. The registry does not have them, so a plan leaves this empty.</summary>
    public IReadOnlyList<IPAddress> BridgeAddresses { get; init; } = [];

    /// <summary>From <see cref="ServersLabel"/>.</summary>
    public IReadOnlyList<IPAddress> OwnServers { get; init; } = [];

    /// <summary>From <see cref="DockerServersLabel"/>.</summary>
    public IReadOnlyList<IPAddress> DockerServers { get; init; } = [];

    /// <summary>Its addresses while podman's API has yet to report its <c>--dns</c>, which netavark does not pass to plugins.</summary>
    public IReadOnlyList<IPAddress> UninspectedAddresses { get; init; } = [];

    /// <summary>The addresses on which a podman container may have other name servers than ours.</summary>
    public IEnumerable<IPAddress> OtherServers => BridgeAddresses.Union(OwnServers);

    public static bool IsCandidate(Endpoint endpoint) => MayBeDockers(endpoint) || HasDnsFromPlugin(endpoint);

    /// <param name="endpoints">Of one container.</param>
    /// <returns>Null: it has no IPv4 address, and Docker's resolver is asked over IPv4.</returns>
    public static RedirectedContainer? Of(IEnumerable<Endpoint> endpoints, Snapshot snapshot)
    {
        var all = endpoints.OrderBy(endpoint => endpoint.CreatedAtUnixMs).ThenBy(endpoint => endpoint.Id, StringComparer.Ordinal).ToList();
        var links = new List<RedirectLink>();
        foreach (var endpoint in all)
        {
            if (endpoint.Address4 is { } address
                && snapshot.Networks.GetValueOrDefault(endpoint.NetworkId) is { Subnet4: { } subnet, Gateway4: { } gateway } network)
                links.Add(new RedirectLink(endpoint.NetworkId, subnet, gateway, address, MacAddress.Parse(endpoint.Mac),
                    endpoint.State == EndpointState.Starting, network.Gateway6, network.Labels.ContainsKey(RuntimeLabels.SwarmNetwork)));
        }
        var docker = all.Find(RuntimeLabels.IsConfiguredByRuntime);
        var upstreams = all.Select(endpoint => endpoint.Labels.GetValueOrDefault(UpstreamsLabel)).OfType<string>().FirstOrDefault();
        return links.Count == 0 ? null : new RedirectedContainer((docker ?? all[0]).Netns, (docker ?? all[0]).NetnsIdentity, links)
        {
            IsAttachedByDocker = docker is not null,
            MayHaveDockerResolver = all.Exists(MayBeDockers),
            OwnServers = AddressesIn(all, ServersLabel),
            DockerServers = AddressesIn(all, DockerServersLabel),
            UninspectedAddresses = upstreams is not null ? [] : [.. all
                .Where(one => one.Labels.ContainsKey(RuntimeLabels.NetavarkContainer) && RuntimeStates.Of(one) == RuntimeState.Starting)
                .SelectMany(Reserves.AddressesOf)],
            MayBeOnBridge = all.Exists(HasDnsFromPlugin),
            IsInternal = all.TrueForAll(endpoint => snapshot.Networks.GetValueOrDefault(endpoint.NetworkId)?.Internal != false),
            HasOwnUpstreams = upstreams is null ? null : upstreams == OwnUpstreams,
            HasHostUpstreams = upstreams == HostUpstreams,
        };
    }

    public bool Equals(RedirectedContainer? other) => other is not null && Links.SequenceEqual(other.Links)
        && BridgeAddresses.SequenceEqual(other.BridgeAddresses) && OwnServers.SequenceEqual(other.OwnServers)
        && DockerServers.SequenceEqual(other.DockerServers)
        && (Netns, NetnsIdentity, IsAttachedByDocker, IsInternal, HasOwnUpstreams, HasHostUpstreams)
        == (other.Netns, other.NetnsIdentity, other.IsAttachedByDocker, other.IsInternal, other.HasOwnUpstreams, other.HasHostUpstreams);

    public override int GetHashCode() => Netns.GetHashCode(StringComparison.Ordinal);

    private static List<IPAddress> AddressesIn(List<Endpoint> endpoints, string label) =>
    [
        .. endpoints.SelectMany(endpoint => endpoint.Labels.GetValueOrDefault(label, "").Split(','))
            .Select(text => IPAddress.TryParse(text, out var server) ? server : null).OfType<IPAddress>().Distinct(),
    ];

    private static bool MayBeDockers(Endpoint endpoint) =>
        RuntimeLabels.IsConfiguredByRuntime(endpoint) || NamespaceIdentity.IsNeeded(endpoint.Netns);

    private static bool HasDnsFromPlugin(Endpoint endpoint) => !endpoint.Labels.ContainsKey(PluginLabels.NoDns)
        && (endpoint.Labels.ContainsKey(RuntimeLabels.NetavarkContainer) || endpoint.Labels.ContainsKey(RuntimeLabels.CniContainer));
}

/// <summary>A container's IPv4 attachment to one network.</summary>
/// <param name="IsAttaching">Its interface may not be in the container yet.</param>
/// <param name="IsOfSwarm">Swarm has names of its own on the network, which only Docker's resolver knows.</param>
public sealed record RedirectLink(string NetworkId, IPNetwork Subnet, IPAddress Gateway, IPAddress Address, MacAddress Mac,
    bool IsAttaching, IPAddress? Gateway6 = null, bool IsOfSwarm = false);
