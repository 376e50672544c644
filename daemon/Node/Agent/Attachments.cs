using System.Net;
using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Sync;
using OverlayNet.Dns;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// The attachment service: checks a runtime's options, names the endpoint (<see cref="ContainerNames"/>) and takes it through the steps
/// of <see cref="LocalEndpoints"/>. Docker's protocol spreads these steps over several calls, so its driver calls them one by one.
/// </summary>
internal sealed partial class Attachments(
    string nodeId, SnapshotFollower follower, LocalEndpoints endpoints, AddressReserve reserve, Func<Network, int> mtuOf,
    EventLogger events, TimeProvider time, ILogger<Attachments> logger)
{
    private readonly HostPortClaims _hostPorts = new(() => endpoints.All, events);
    private readonly RecentDetachments _detached = new(time);
    private volatile Func<AttachRequest, Task<Dictionary<string, string>?>>[] _recognisers = [];

    /// <summary>Whether a container that a plugin attaches gets traffic only once its runtime has been asked about it.</summary>
    public Func<bool> AwaitsRuntime { get; set; } = () => false;

    public required Func<HostSearch> ReadHostSearch { get; init; }

    /// <summary>Adds a runtime whose containers may also be attached without its plugin.</summary>
    /// <param name="labelsOf">Gives the labels for the endpoint; null: the namespace is not this runtime's.</param>
    public void AddRecogniser(Func<AttachRequest, Task<Dictionary<string, string>?>> labelsOf) =>
        _recognisers = [.. _recognisers, labelsOf];

    /// <summary>The network named in a request, if it has the options that a runtime asks for.</summary>
    /// <exception cref="RegistryException">There is no such network, or an option differs.</exception>
    public Network RequireNetwork(NetworkCreateRequest wanted)
    {
        var network = Resolve.Network(Known, wanted.Name);
        return NetworkMatch.Mismatch(wanted, network with { Mtu = mtuOf(network) }) is { } mismatch
            ? throw new RegistryException(StatusCodes.Status400BadRequest, mismatch)
            : network;
    }

    /// <param name="caller">The pid of the process that sent the request, if it is known.</param>
    /// <exception cref="RegistryException">Bad input, or a manager refused; nothing is left behind.</exception>
    public async Task<AttachResponse> AttachAsync(AttachRequest request, CancellationToken cancellation, int? caller = null)
    {
        var identity = IdentityOf(request.Netns);
        CheckOptions(request);
        using var ports = _hostPorts.Reserve(request, caller, () => Known);
        var @interface = request.Interface ?? "eth0";
        var id = request.Container is { } container
            ? ContainerNames.EndpointId(nodeId, container.Network, container.Id, @interface)
            : RandomNumberGenerator.GetHexString(16, lowercase: true);
        if (Find(request.Network, request.Netns) is { } other && other.Id != id)
            throw Refuse.Conflict("already-attached", "netns", request.Netns,
                $"the namespace is already attached to network {request.Network} as endpoint {other.Name} " +
                    $"({other.Address4 ?? other.Address6})",
                $"detach it first: overlaynet detach --network {request.Network} --netns {request.Netns}");
        // 'overlaynet attach' takes the next free interface name, but a runtime relies on the one it gave.
        var link = request.Container is null ? null : ContainerLink.Read(request.Netns, @interface);
        if (link is not null && link.Mac != follower.Current.Endpoints.GetValueOrDefault(id)?.Mac)
            throw Refuse.Conflict("interface-taken", "interface", @interface,
                $"namespace {request.Netns} already has an interface with this name", "use another name, or delete that interface first");
        if (endpoints.All.FirstOrDefault(endpoint => endpoint.Id == id) is { } previous)
        {
            // A repeated call gets the same answer. A call for another namespace follows a crash without a teardown.
            if (link is not null && previous.Netns == request.Netns)
                return await CompleteAsync(request, previous, follower.Current.Revision, EndpointState.Healthy);
            await endpoints.RemoveAsync(previous);
        }
        return await endpoints.AttachingAsync(id, () => AttachNewAsync(request, id, identity, @interface, cancellation));
    }

    private async Task<AttachResponse> AttachNewAsync(AttachRequest request, string id, string? identity, string @interface,
        CancellationToken cancellation)
    {
        var reloaded = _detached.Find(id, request, identity, follower.Current);
        var (created, revision) = await CreateAsync(request, new EndpointCreateRequest(request, id, request.Name ?? "", nodeId)
        {
            Weight = request.Weight ?? reloaded?.Weight ?? 1,
            Service = reloaded?.ServiceId ?? request.Service,
            Health = request.Health ?? HealthWords.Of(reloaded?.Health),
            Netns = request.Netns,
            NetnsIdentity = identity,
            RestartName = RestartName(request),
            Interface = @interface,
            Labels = WithOtherRoute(request.Netns, request.Container is null ? await RecogniseAsync(request) ?? request.Labels
                : reloaded is not null ? RecentDetachments.Labels(request.Labels, reloaded)
                : AwaitsRuntime() ? RuntimeStates.With(request.Labels, RuntimeState.Starting)
                : request.Labels),
        }, cancellation);
        try
        {
            RequireNoEgressBypass(created);
            foreach (var update in reloaded is null ? [] : RecentDetachments.Rejoin(reloaded))
                (created, revision) = await endpoints.UpdateAsync(created, update);
            var response = await CompleteAsync(request, created, revision,
                RecentDetachments.Kept(reloaded?.State) ?? EndpointState.Healthy);
            cancellation.ThrowIfCancellationRequested();
            return response;
        }
        catch (Exception e)
        {
            Log.Undone(logger, created.Id, created.Name, e.Reason());
            await endpoints.RemoveAsync(created);
            throw;
        }
    }

    /// <inheritdoc cref="LocalEndpoints.RemoveAsync"/>
    /// <exception cref="RegistryException">There is no such endpoint on this node.</exception>
    public async Task DetachAsync(DetachRequest request)
    {
        var snapshot = Known;
        // A name can stand for one endpoint on each network. Repeating a detach whose removal is still queued is not an error.
        var endpoint = (request.Endpoint is { Length: > 0 } reference
            ? new[] { snapshot, follower.Committed }.SelectMany(one => one.Find(Kinds.Endpoint, reference).Candidates)
                .FirstOrDefault(e => e.NodeId == nodeId)
            : Find(request.Network ?? "", request.Netns ?? ""))
            ?? throw Refuse.NotFound(Kinds.Endpoint, request.Endpoint ?? $"{request.Netns} on network {request.Network}",
                "the endpoint is not on this node", "list the endpoints with 'overlaynet endpoint ls'");
        await DetachAsync(endpoint);
    }

    /// <inheritdoc cref="LocalEndpoints.RemoveAsync"/>
    public async Task DetachAsync(Endpoint endpoint)
    {
        await endpoints.RemoveAsync(endpoint);
        ResolvConf.Release(endpoint.Id, endpoint.Netns, endpoints.All, follower.Current);
        // A runtime also detaches a container that it only stops.
        if (Reserves.BelongsToRuntime(endpoint))
            _detached.Add(endpoint);
        else
            reserve.Forget(endpoint.Id);
    }

    /// <param name="endpoint">One that has a namespace, and is not connected yet.</param>
    /// <exception cref="RegistryException">Traffic that an egress rule selects could leave from another address.</exception>
    public void RequireNoEgressBypass(Endpoint endpoint)
    {
        var snapshot = follower.Current;
        if (snapshot.Vips.Values.Any(vip => vip.Egress is not null))
            EgressRules.RequireNoBypass(snapshot, endpoints.All
                .Where(other => other.Id != endpoint.Id && NamespaceKey.AreSame(other.Netns, endpoint.Netns)).Append(endpoint));
    }

    /// <summary>Notes a default route that no overlay network has added, so that a manager can refuse an egress rule later.</summary>
    private Dictionary<string, string>? WithOtherRoute(string netns, Dictionary<string, string>? labels) =>
        ContainerLink.DefaultRoutes(netns).Find(link => !endpoints.All.Any(endpoint => endpoint.Mac == $"{link.Mac}")) is { } other
            ? new(labels ?? []) { [EgressRule.OtherRouteLabel] = $"its interface {other.Name}" }
            : labels;

    /// <summary>For a runtime that writes its container's resolv.conf itself.</summary>
    /// <param name="isJoined">See <see cref="SearchList.ToBeJoined"/>.</param>
    public SearchList SearchListOf(Network network, string netns, bool isJoined)
    {
        var snapshot = follower.Current;
        var others = ResolvConf.Attachments(netns, endpoints.All, snapshot).Select(endpoint => snapshot.Networks[endpoint.NetworkId].Name);
        var networks = others.Prepend(network.Name).Distinct().ToList();
        return isJoined
            ? SearchList.ToBeJoined(networks, snapshot.ClusterDomain, ReadHostSearch())
            : SearchList.Of(networks, snapshot.ClusterDomain, ReadHostSearch());
    }

    private async Task<Dictionary<string, string>?> RecogniseAsync(AttachRequest request) =>
        (await Task.WhenAll(_recognisers.Select(labelsOf => labelsOf(request)))).FirstOrDefault(labels => labels is not null);

    /// <inheritdoc cref="Endpoint.RestartName"/>
    private string? RestartName(AttachRequest request)
    {
        if (request.Container is { } container)
            return ContainerNames.Of(container.Name, container.Id);
        // A service that gives up lost endpoints lets a replacement on another node take their addresses.
        var snapshot = follower.Current;
        var services = ContainerNames.Services(snapshot, snapshot.Find(Kinds.Network, request.Network).Value, request.Service).Ids;
        return services.Exists(id => snapshot.Services[id].Disconnect is { LostAfterSeconds: > 0 }) ? null
            : request.Name ?? (NamespaceIdentity.IsNeeded(request.Netns) ? null : NameFromPath(request.Netns));
    }

    private Snapshot Known => follower.Synced
        ? follower.Current
        : throw Refuse.Unavailable("this node has not reached a manager yet", "check 'overlaynet status'");

    private static void CheckOptions(AttachRequest request)
    {
        Names.CheckGroups(request.Labels?.GetValueOrDefault(PolicyNames.GroupLabel));
        if (new[] { request.Ip, request.Ip6 }.FirstOrDefault(addresses => addresses?.Contains(',') == true) is { } several)
            throw Refuse.Invalid("invalid-address", "ip", several, "an endpoint can have only one address of each IP family",
                "give one IPv4 address and one IPv6 address at most");
    }

    /// <summary>Only the registry knows whether a name is free: this node's snapshot may lag, and lost endpoints give theirs up.</summary>
    private async Task<(Endpoint, long)> CreateAsync(AttachRequest request, EndpointCreateRequest create, CancellationToken cancellation)
    {
        var required = request.Aliases ?? [];
        if (request.Name is not null)
            return await endpoints.CreateAsync(create, required, cancellation);
        var (snapshot, container) = (follower.Current, request.Container);
        var network = snapshot.Find(Kinds.Network, request.Network).Value;
        var names = new ContainerNames(snapshot, network, nodeId, ContainerNames.Services(snapshot, network, request.Service).Ids);
        var own = container is null ? NameFromPath(request.Netns) : ContainerNames.Of(container.Name, container.Id);
        var (label, unique) = (DnsLabel.From(own), ContainerNames.Unique(own, create.Id));
        var wanted = (container?.Aliases ?? []).Append(own).SelectMany(ContainerNames.Spellings);
        for (var candidates = new Queue<string>([.. names.Candidates(own), unique]); ;)
        {
            var name = candidates.Dequeue();
            // Earlier releases named a CNI container's endpoint NAME-ID when NAME was taken.
            var (aliases, problem) = names.Aliases(name, name != label && container?.Runtime == "cni" ? wanted.Append(unique) : wanted, []);
            try
            {
                var created = await endpoints.CreateAsync(create with { Name = name, Aliases = [.. required.Union(aliases)] }, required,
                    cancellation);
                if (problem is not null)
                    events(container?.Runtime ?? "endpoint", "name-taken", label, problem, created.Revision);
                return created;
            }
            catch (RegistryException e) when (e.Error is { Code: "name-taken", Field: "name" } && candidates.Count > 0)
            {
                // Try the next name.
            }
        }
    }

    private async Task<AttachResponse> CompleteAsync(AttachRequest request, Endpoint endpoint, long revision, EndpointState state)
    {
        if (endpoint.State == EndpointState.Starting)
        {
            await endpoints.ConnectAsync(endpoint, revision);
            (endpoint, revision) = await endpoints.UpdateAsync(endpoint, new EndpointUpdateRequest { State = state });
            // The caller may use the name at once.
            await endpoints.AppliedAsync(endpoint, revision);
            Log.Attached(logger, endpoint.Id, endpoint.Name, request.Network, revision);
        }
        var network = HostIPv6.Usable(follower.Current.Networks[endpoint.NetworkId]);
        if (request.WriteResolvConf)
            ResolvConf.Write(request.Netns, endpoints.All, follower.Current, ReadHostSearch());
        return new AttachResponse
        {
            Endpoint = HostIPv6.Usable(endpoint),
            Network = network,
            Dns = [.. new[] { network.Gateway4, network.Gateway6 }.OfType<IPAddress>()],
            ClusterDomain = follower.Current.ClusterDomain,
            Mtu = mtuOf(network),
            Revision = revision,
        };
    }

    private Endpoint? Find(string networkReference, string netns) =>
        netns.Length > 0 && follower.Current.Find(Kinds.Network, networkReference).Value is { } network
            ? endpoints.All.FirstOrDefault(endpoint => endpoint.NetworkId == network.Id && NamespaceKey.AreSame(endpoint.Netns, netns))
            : null;

    private static string? IdentityOf(string path)
    {
        const string remedy = "give a path such as /run/netns/NAME (made by 'ip netns add NAME') or /proc/PID/ns/net";
        if (!Path.IsPathRooted(path))
            throw Refuse.Invalid("netns-invalid", "netns", path, "the path is not absolute", remedy);
        try
        {
            using var netns = NetworkNamespace.Open(path);
            if (NamespaceKey.AreSame(path, "/proc/self/ns/net") || NamespaceKey.AreSame(path, "/proc/1/ns/net"))
                throw Refuse.Invalid("netns-is-hosts", "netns", path,
                    "this is the host's network namespace, which cannot be attached to an overlay network",
                    "start the program in its own namespace ('overlaynet run --network NETWORK -- PROGRAM', or 'ip netns add NAME' and " +
                        "'ip netns exec NAME PROGRAM'), or keep it on the host at an address that containers can reach");
            return NamespaceIdentity.IsNeeded(path) ? NamespaceIdentity.Of(netns) : null;
        }
        catch (KernelException e)
        {
            throw Refuse.Invalid("netns-invalid", "netns", path, $"this is not a network namespace: {e.Detail ?? e.Message}", remedy);
        }
    }

    /// <summary><c>/run/netns/web-1</c> → <c>web-1</c>; <c>/proc/42/ns/net</c> → <c>pid-42</c>.</summary>
    private static string NameFromPath(string path) => path.Split('/', StringSplitOptions.RemoveEmptyEntries) switch
    {
        ["proc", var pid, "ns", "net"] => $"pid-{pid}",
        [.., var file] when ContainerNames.Label(file) is not null => file,
        _ => "endpoint",
    };

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Information, "endpoint {Id} ({Name}): attached to network {Network}, revision {Revision}")]
        public static partial void Attached(ILogger logger, string id, string name, string network, long revision);

        [LoggerMessage(3, LogLevel.Warning, "endpoint {Id} ({Name}): attach failed and was rolled back: {Reason}")]
        public static partial void Undone(ILogger logger, string id, string name, string reason);
    }
}
