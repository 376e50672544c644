using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Cni;

/// <summary>Answers the calls of the CNI plugin; the plugin itself only carries them here.</summary>
internal sealed class CniHandler(IRuntimeNode agent)
{
    // Labels of the endpoint; together they are the key of an attachment in the specification.
    private const string NetworkLabel = "overlaynet.cni.network", ContainerLabel = "overlaynet.cni.container",
        InterfaceLabel = "overlaynet.cni.interface";

    /// <returns>The body for standard output; empty where the specification has none (DEL, CHECK, GC, STATUS).</returns>
    /// <exception cref="CniException">The call is invalid. The attachment service throws <see cref="RegistryException"/>.</exception>
    public async Task<byte[]> HandleAsync(CniRequest request, CancellationToken cancellation)
    {
        var config = CniConfig.Parse(request.Config, request.Args);
        CniVersions.RequireCommand(request.Command, config.CniVersion);
        return request.Command switch
        {
            "ADD" => await AddAsync(request, config, CniAttachment.Of(request, needsNetns: true), cancellation),
            "DEL" => await DeleteAsync(config, CniAttachment.Of(request, needsNetns: false)),
            "CHECK" => Check(config, CniAttachment.Of(request, needsNetns: true)),
            "GC" => await CollectAsync(config),
            "STATUS" => Status(config),
            _ => throw new CniException(CniErrorCode.InvalidEnvironment, $"CNI_COMMAND '{request.Command}' is unknown",
                "use ADD, DEL, CHECK, GC, STATUS or VERSION"),
        };
    }

    private string EndpointId(CniConfig config, string containerId, string ifName) =>
        ContainerNames.EndpointId(agent.Cluster.NodeId, config.Name, containerId, ifName);

    private async Task<byte[]> AddAsync(CniRequest request, CniConfig config, CniAttachment attachment, CancellationToken cancellation)
    {
        CniOptions.RefuseUnsupported(request.Config, request.Args);
        foreach (var key in CniOptions.Unknown(request.Config))
            agent.Events.Append("cni", "problem", config.Name, $"the configuration's key '{key.Name}' is unknown and has no effect");
        if (CniOptions.Requirements(request.Config, config) is { } requirements)
            agent.Attachments.RequireNetwork(requirements);
        var attached = await agent.Attachments.AttachAsync(new AttachRequest
        {
            Network = config.Network,
            Service = config.Service,
            Netns = attachment.Netns,
            Ip = config.Address4,
            Ip6 = config.Address6,
            Mac = config.Mac,
            Aliases = [.. config.Aliases],
            Weight = config.Weight,
            Interface = attachment.IfName,
            Labels = HostPorts.AddTo(new(config.Labels)
            {
                [NetworkLabel] = config.Name,
                [ContainerLabel] = attachment.ContainerId,
                [InterfaceLabel] = attachment.IfName,
            }, CniOptions.Ports(request.Config)),
            Container = new RuntimeContainer("cni", config.Name, attachment.ContainerId, config.ContainerName, config.ContainerAliases)
            {
                ReservesPorts = CniResult.IsForPodman(attachment.Netns)
                    || CniArguments.Parse(request.Args).Keys.Any(key => key.StartsWith("NERDCTL_", StringComparison.Ordinal)),
            },
        }, cancellation);
        var search = agent.Attachments.SearchListOf(attached.Network, attachment.Netns, isJoined: CniResult.IsForPodman(attachment.Netns));
        return CniResult.Write(config, attached.Endpoint, attached.Network, search, attachment.Netns, attachment.IfName, attached.Mtu);
    }

    /// <summary>An endpoint that is already gone is not an error.</summary>
    private async Task<byte[]> RemoveAsync(Func<Endpoint, bool> which)
    {
        if (!agent.Cluster.Synced)
            throw new CniException(CniErrorCode.TryAgain, "this node has not reached a manager yet", "check 'overlaynet status'");
        await Task.WhenAll(agent.Endpoints.All.Where(which).Select(endpoint => agent.Attachments.DetachAsync(endpoint)));
        return [];
    }

    private Task<byte[]> DeleteAsync(CniConfig config, CniAttachment attachment)
    {
        var id = EndpointId(config, attachment.ContainerId, attachment.IfName);
        return RemoveAsync(endpoint => endpoint.Id == id);
    }

    private byte[] Check(CniConfig config, CniAttachment attachment)
    {
        if (config.PreviousResult is not { } previous)
            throw new CniException(CniErrorCode.InvalidConfig, "prevResult: CNI CHECK needs the result of the earlier ADD",
                "give the result of ADD as \"prevResult\"");
        if (CniResult.Find(previous, attachment.IfName) is not { } expected)
            throw new CniException(CniErrorCode.InvalidConfig,
                $"prevResult: the result of CNI ADD lists no container interface {attachment.IfName} (with the sandbox field set)",
                "give the unchanged result of this interface's ADD as \"prevResult\"");
        if (agent.Cluster.Current.Endpoints.GetValueOrDefault(EndpointId(config, attachment.ContainerId, attachment.IfName))
            is not { } endpoint)
            throw Changed($"container {attachment.ContainerId} no longer has an endpoint for {attachment.IfName} on this node");
        if (ContainerLink.Read(attachment.Netns, attachment.IfName) is not { } link || link.Mac != endpoint.Mac)
            throw Changed($"namespace {attachment.Netns} has no interface {attachment.IfName} with MAC {endpoint.Mac}");
        if (expected.Mac is { Length: > 0 } mac && !string.Equals(mac, endpoint.Mac, StringComparison.OrdinalIgnoreCase))
            throw Changed($"interface {attachment.IfName} changed its MAC from {mac} to {endpoint.Mac}");
        foreach (var address in expected.Addresses.Where(address => !link.Addresses.Contains(address)))
            throw Changed($"interface {attachment.IfName} in {attachment.Netns} has lost address {address}");
        if (!link.IsUp)
            throw Changed($"interface {attachment.IfName} in {attachment.Netns} is down");
        return [];
    }

    private Task<byte[]> CollectAsync(CniConfig config)
    {
        if (config.ValidAttachments is not { } valid)
            throw new CniException(CniErrorCode.InvalidConfig,
                "cni.dev/valid-attachments: GC needs the list of attachments that are in use",
                "write [{\"containerID\": \"...\", \"ifname\": \"...\"}]");
        var keep = valid.Select(attachment => EndpointId(config, attachment.ContainerId, attachment.IfName)).ToHashSet();
        return RemoveAsync(endpoint => endpoint.Labels.GetValueOrDefault(NetworkLabel) == config.Name && !keep.Contains(endpoint.Id));
    }

    private byte[] Status(CniConfig config)
    {
        if (!agent.Cluster.Synced)
            throw NotAvailable("this node has not reached a manager yet", "check 'overlaynet status'");
        var silence = agent.Cluster.SinceContact;
        if (silence is null || silence > ManagerSilence)
            throw NotAvailable("no manager is reachable: running containers keep working, but new containers cannot be attached",
                "restore the connection to a manager; check 'overlaynet status'");
        if (agent.Cluster.Current.Find(Kinds.Network, config.Network).Value is null)
            throw NotAvailable($"network '{config.Network}' does not exist", $"create it: overlaynet network create {config.Network}");
        return [];
    }

    // As the watch stream: its heartbeats come each second.
    private static readonly TimeSpan ManagerSilence = TimeSpan.FromSeconds(5);

    private static CniException NotAvailable(string message, string remedy) => new(CniErrorCode.NotAvailable, message, remedy);

    private static CniException Changed(string message) =>
        new(CniErrorCode.NotAsAdded, message, "restart the container, so that the runtime runs DEL and ADD again");
}
