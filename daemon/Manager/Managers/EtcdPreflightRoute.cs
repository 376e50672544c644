using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Managers;

/// <summary>Lets a manager run <see cref="EtcdPreflight"/> on the worker that it is about to promote.</summary>
internal static class EtcdPreflightRoute
{
    private const string VersionHeader = "X-OverlayNet-Etcd-Version";
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(45);

    public static void Map(IEndpointRouteBuilder app, EtcdPreflight preflight, IdentityHolder identity)
    {
        // The certificate alone decides: a node that has just joined has no registry yet to look the caller up in.
        var route = NodeToNodeApi.CheckEtcd.Handle(async call =>
        {
            if (call.Context.Connection.ClientCertificate is not { } caller || CertificateSubject.Of(caller)?.Role != NodeRole.Manager)
                throw Refuse.Forbidden(call.By, "this request requires a manager's certificate", "send it from a manager");
            var self = identity.Current.Membership;
            call.Context.Response.Headers[VersionHeader] = await preflight.RequireAsync(self.NodeName, self.HostAddress, call.Aborted);
        });
        route.Map(app, () => new ApiServices(null));
    }

    /// <summary>A node that is unreachable or runs an earlier release passes: it gets a vote only once its etcd has caught up.</summary>
    /// <returns>The version of its etcd; null: unknown.</returns>
    /// <exception cref="RegistryException">409: the node cannot run etcd.</exception>
    public static async Task<string?> RequireAsync(Node node, INodeTransport transport, CancellationToken cancel)
    {
        using var http = new HttpClient(transport.ToMembers())
        {
            Timeout = AnswerTimeout,
            MaxResponseContentBufferSize = 1 << 16,
        };
        try
        {
            using var answer = await http.PostAsync(HostPort.Of(node).ToUri(NodeToNodeApi.CheckEtcd.Target), null, cancel);
            if (answer.StatusCode == HttpStatusCode.Conflict
                && await ErrorBody.ReadAsync(answer, cancel)
                    is { Code: EtcdProblem.Missing or EtcdProblem.TooOld or EtcdProblem.Failed } refusal)
                throw new RegistryException(StatusCodes.Status409Conflict, refusal);
            return answer.Headers.TryGetValues(VersionHeader, out var version) ? version.First() : null;
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException
            && !cancel.IsCancellationRequested)
        {
            return null;
        }
    }
}
