using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Api;

/// <summary>Routes about the managers themselves: their store, their roles, and what nodes say after a recovery.</summary>
internal static class ManagerDutyRoutes
{
    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        ManagersApi.List.Answer(call => call.Part.ReportAsync(call.Aborted)),
        ManagersApi.Exchange.Answer((call, report) => call.Part.Peers.Take(report)),
        ManagersApi.JoinStore.Answer(async (call, request) =>
        {
            if (call.Caller.NodeId != request.NodeId)
                throw Refuse.Forbidden(call.By, "a manager can request etcd membership only for itself",
                    "send the request from the manager that is joining");
            var node = Resolve.Node(call.Current, request.NodeId);
            await EtcdCompatibility.RequireAsync(call.Part.Store, node.Name, request.EtcdVersion, call.Aborted);
            call.Part.Store.ThrowIfWithoutPlace(request);
            await call.Part.Admission.AdmitAsync(call.Registry, node, request, call.Aborted);
            return await call.Part.Store.AddMemberAsync(request, call.Aborted);
        }),
        TokensApi.Role.Answer(
            async (call, request) => new TokenRoleResponse((await call.Secrets.JudgeAsync(request.Token, call.Aborted)).Role)),
        ManagersApi.Events.Handle(call => EventStream.AnswerAsync(call, call.Part.Events)),
        NodesApi.Promote.Answer(async call =>
            await call.Registry.Nodes.SetRoleAsync((await CheckPromotionAsync(call)).Id, NodeRole.Manager, call.By, call.Aborted)),
        NodesApi.CheckPromotion.Answer(CheckPromotionAsync),
        AgentsApi.Certificate.Answer(CertificateAsync).ForOwnNode(),
        AgentsApi.Assert.Answer((call, request) =>
        {
            if (request.Incarnation != call.Current.Incarnation)
                throw Refuse.Conflict("other-incarnation", "incarnation", Names.Text(request.Incarnation),
                    $"the cluster state was restored or recovered, and its generation number is now {call.Current.Incarnation}",
                    "fetch the current cluster state (GET /v1/snapshot) and retry");
            return call.Registry.Reports.TakeAsync(call.Route("id"), request, call.By, call.Aborted);
        }).ForOwnNode(),
    ];

    private static async Task<Node> CheckPromotionAsync(ApiCall call)
    {
        var node = Resolve.Node(call.Current, call.Route("ref"));
        await call.Part.CheckPromotionAsync(node, call.Aborted);
        return node;
    }

    private static async Task<CertificateResponse> CertificateAsync(ApiCall call, CertificateRequestBody request)
    {
        var id = call.Route("id");
        if (!call.Current.Nodes.TryGetValue(id, out var node))
            throw Refuse.NodeUnknown(id);
        using var authority = await call.Secrets.AuthorityAsync(call.Aborted);
        try
        {
            return new CertificateResponse
            {
                Role = node.Role,
                Certificate = authority.Sign(request.Csr, new CertificateSubject(node.Id, node.Role, call.Current.ClusterId), node.Name,
                    node.Address),
            };
        }
        catch (CryptographicException e)
        {
            throw Refuse.Invalid("invalid-csr", "csr", null, $"the certificate request cannot be signed: {e.Message}",
                "send a PKCS#10 request (PEM) for an ECDSA P-256 key");
        }
    }
}
