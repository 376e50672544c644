using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>Lets a manager run <see cref="EtcdPreflight"/> on the worker that it is about to promote.</summary>
internal static class EtcdPreflightRoute
{
    private const string Path = "/v1/peer/etcd/check";
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(45);

    public static void Map(IEndpointRouteBuilder app, EtcdPreflight preflight, IdentityHolder identity)
    {
        // The certificate alone decides: a node that has just joined has no registry yet to look the caller up in.
        var route = new ApiRoute("POST", Path, Access.Anyone, "Check that this node can run an etcd member", call =>
            call.Context.Connection.ClientCertificate is { } caller && CertificateSubject.Of(caller)?.Role == NodeRole.Manager
                ? preflight.RequireAsync(identity.Current.Membership.NodeName, identity.Current.Membership.HostAddress, call.Aborted)
                : throw Refuse.Forbidden(call.By, "this request requires a manager's certificate", "send it from a manager"));
        app.MapMethods(route.Path, [route.Method], context => RequestHandler.HandleAsync(context, route, new ApiServices(null)));
    }

    /// <summary>A node that is unreachable or runs an earlier release passes: it gets a vote only once its etcd has caught up.</summary>
    /// <exception cref="RegistryException">409: the node cannot run etcd.</exception>
    public static async Task RequireAsync(Node node, IdentityHolder identity, CancellationToken cancel)
    {
        if (await AskAsync(node, identity, cancel) is { Code: EtcdProblem.Missing or EtcdProblem.TooOld or EtcdProblem.Failed } refusal)
            throw new RegistryException(StatusCodes.Status409Conflict, refusal);
    }

    private static async Task<ErrorBody?> AskAsync(Node node, IdentityHolder identity, CancellationToken cancel)
    {
        using var http = new HttpClient(ClusterTls.CreatePeerHandler(identity))
        {
            Timeout = AnswerTimeout,
            MaxResponseContentBufferSize = 1 << 16,
        };
        try
        {
            using var answer = await http.PostAsync($"https://{HostPort.Format(node.Address, node.ApiPort)}{Path}", null, cancel);
            return answer.StatusCode == HttpStatusCode.Conflict
                ? JsonSerializer.Deserialize(await answer.Content.ReadAsByteArrayAsync(cancel), OverlayNetJson.Default.ErrorBody)
                : null;
        }
        catch (Exception e) when (e is HttpRequestException or JsonException or OperationCanceledException
            && !cancel.IsCancellationRequested)
        {
            return null;
        }
    }
}
