using System.Net;
using System.Security.Cryptography;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.RemoteDiagnosis;

/// <summary>The local routes that ask another node: they pass on what <see cref="RemoteDiagnosisRoutes"/> answers.</summary>
internal static class RemoteDiagnosisCalls
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5), FullDoctorTimeout = TimeSpan.FromSeconds(50);

    public static IReadOnlyList<ApiRoute> For(ILocalNode daemon) =>
    [
        NodesApi.Clock.Answer(async call =>
        {
            var node = Other(daemon, call);
            using var limit = call.Aborted.WithTimeout(Timeout);
            var clock = HostPort.Of(node).ToUri(NodeToNodeApi.Clock.Target);
            return await AskAsync(node, () => NodeClock.CompareAsync(daemon.NodeHttp, node.Name, clock, limit.Token), call.Aborted);
        }),
        NodesApi.ProbePath.Answer(async call =>
            {
                var node = Other(daemon, call);
                var family = call.Number("family") ?? 4;
                if (family is not (4 or 6))
                    throw Refuse.Invalid("invalid-query", "family", Names.Text(family), "the IP version is not 4 or 6", "give 4 or 6");
                var local = daemon.RequireMember();
                var network = Resolve.Network(local.Follower.Current,
                    call.Query("network") ?? throw Refuse.Invalid("invalid-query", "network", null, "the parameter is required",
                        "give the name of the network to test"));
                using var limit = call.Aborted.WithTimeout(Timeout);
                return await AskAsync(node, () => ProbeAsync(daemon, node, network, (int)family, limit.Token), call.Aborted);
            }),
        NodesApi.Doctor.Answer(call => RelayAsync(daemon, call, NodeToNodeApi.Doctor)),
        NodesApi.FullDoctor.Answer(async call =>
        {
            // A dead or frozen daemon must not use up the long timeout.
            await RelayAsync(daemon, call, NodeToNodeApi.Clock);
            return await RelayAsync(daemon, call, NodeToNodeApi.FullDoctor, timeout: FullDoctorTimeout);
        }),
        NodesApi.StartTestPackets.Answer((call, request) =>
            RelayAsync(daemon, call, NodeToNodeApi.StartTestPackets, JsonBody.Of(request, NodeToNodeApi.StartTestPackets.Request!))),
        NodesApi.FinishTestPackets.Answer(call => RelayAsync(daemon, call, NodeToNodeApi.FinishTestPackets.For(call.Route("id")))),
        NodesApi.Capture.Handle(call => CaptureAsync(daemon, call)),
    ];

    /// <summary>Passes a request on to the node that it names.</summary>
    private static async Task<TAnswer> RelayAsync<TBody, TAnswer>(ILocalNode daemon, ApiCall call, ApiOperation<TBody, TAnswer> operation,
        HttpContent? body = null, TimeSpan? timeout = null)
    {
        var node = Other(daemon, call);
        using var limit = call.Aborted.WithTimeout(timeout ?? Timeout);
        return await AskAsync(node, () => SendAsync(daemon, node, operation, body, limit.Token), call.Aborted);
    }

    private static async Task<PathReport> ProbeAsync(ILocalNode daemon, Node node, Network network, int family, CancellationToken cancel)
    {
        const int tokenOctets = 16;
        var local = daemon.RequireMember();
        var token = RandomNumberGenerator.GetBytes(tokenOctets);
        using var socket = PathSocket.Open(local.Follower.Current, local.Membership.NodeId, node.Id, network.Id, family, token);
        using var content = JsonBody.Of(
            new PathProbeRequest { Network = network.Id, Family = family, Port = socket.Port, Token = Convert.ToHexString(token) },
            Default.PathProbeRequest);
        var started = await SendAsync(daemon, node, NodeToNodeApi.StartPathProbe, content, cancel);
        var back = await socket.ExchangeAsync(started.Port, cancel);
        var seen = await SendAsync(daemon, node, NodeToNodeApi.FinishPathProbe.For(started.Id), null, cancel);
        return new PathReport
        {
            Node = node.Name,
            Network = network.Name,
            Family = family,
            Sent = PathSocket.Count,
            There = seen.Arrived,
            Back = back,
        };
    }

    private static async Task CaptureAsync(ILocalNode daemon, ApiCall call)
    {
        var node = Other(daemon, call);
        // The other node would refuse it as well.
        var membership = daemon.RequireMember().Membership;
        if (membership.Role != NodeRole.Manager)
            throw Refuse.Conflict("not-a-manager", "node", membership.NodeName,
                "this node is a worker, and only managers can capture on other nodes",
                "run the command on a manager; see 'overlaynet node ls'");
        using var request = new HttpRequestMessage(
            HttpMethod.Get, HostPort.Of(node).ToUri(NodeToNodeApi.Capture.Target + call.Context.Request.QueryString));
        using var response = await AskAsync(
            node, () => daemon.NodeHttp.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, call.Aborted), call.Aborted);
        if (!response.IsSuccessStatusCode)
            throw await RefusedAsync(node, response, call.Aborted);
        call.Context.Response.ContentType = ContentTypes.Pcapng;
        try
        {
            await response.Content.CopyToAsync(call.Context.Response.Body, call.Aborted);
        }
        catch (Exception e) when (e is HttpRequestException or IOException)
        {
            // The node, or the way to it, is gone: the reader must not take that for the end.
            call.Context.Abort();
        }
    }

    private static Node Other(ILocalNode daemon, ApiCall call)
    {
        var local = daemon.RequireMember();
        var node = Resolve.Node(local.Follower.Current, call.Route("ref"));
        return node.Id != local.Membership.NodeId ? node : throw Refuse.Conflict("is-this-node", "node", node.Name,
            "the target is the local node", "name another node; see 'overlaynet node ls'");
    }

    private static async Task<T> AskAsync<T>(Node node, Func<Task<T>> ask, CancellationToken aborted)
    {
        try
        {
            return await ask();
        }
        catch (Exception e) when (e is HttpRequestException or IOException
            || (e is OperationCanceledException && !aborted.IsCancellationRequested))
        {
            throw Refuse.Conflict("node-unreachable", "node", node.Name,
                $"the node's daemon is unreachable on {node.Address} port {node.ApiPort}: " +
                    $"{(e is OperationCanceledException ? "the request timed out" : (e.InnerException ?? e).Reason())}",
                $"allow TCP {node.ApiPort} between the nodes; run 'overlaynet doctor' on {node.Name}");
        }
    }

    private static async Task<TAnswer> SendAsync<TBody, TAnswer>(ILocalNode daemon, Node node, ApiOperation<TBody, TAnswer> operation,
        HttpContent? body, CancellationToken cancel)
    {
        using var request = new HttpRequestMessage(new(operation.Method), HostPort.Of(node).ToUri(operation.Target)) { Content = body };
        using var response = await daemon.NodeHttp.SendAsync(request, cancel);
        return response.IsSuccessStatusCode
            ? JsonSerializer.Deserialize(await response.Content.ReadAsByteArrayAsync(cancel), operation.Response!)!
            : throw await RefusedAsync(node, response, cancel);
    }

    private static async Task<RegistryException> RefusedAsync(Node node, HttpResponseMessage response, CancellationToken cancel)
    {
        if (await ErrorBody.ReadAsync(response, cancel) is { } error)
            return new RegistryException((int)response.StatusCode, error);
        if (response.StatusCode == HttpStatusCode.NotFound)
            return Refuse.Conflict("node-refuses", "node", node.Name, "the node runs an earlier release, which does not know this request",
                $"run the command on {node.Name} itself, or upgrade that node");
        return Refuse.Conflict("node-refuses", "node", node.Name, $"the node's daemon answered with HTTP status {(int)response.StatusCode}",
            "check with 'overlaynet node ls' whether that node runs an older release");
    }
}
