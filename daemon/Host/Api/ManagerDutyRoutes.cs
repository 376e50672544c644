using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using static OverlayNet.Contracts.ManagersJson;

namespace OverlayNet.Daemon.Api;

/// <summary>Routes about the managers themselves: their store, their roles, and what nodes say after a recovery.</summary>
internal static class ManagerDutyRoutes
{
    // A part of a report also has its endpoints' services, and one object alone can be larger than other requests may be.
    private const int MaxReportBytes = 16 << 20;

    private const string Get = "GET", Post = "POST";

    public static IReadOnlyList<ApiRoute> All { get; } =
    [
        new(Get, "/v1/managers", Access.Read, "List managers with their reachability and lag, and how many more may fail",
            async call => await call.AnswerAsync(await call.Part.ReportAsync(call.Aborted), Default.ManagersReport), null,
            Default.ManagersReport),
        new(Post, "/v1/managers/exchange", Access.Manage, "Internal: exchange status between managers, once per second", async call =>
        {
            var report = await call.BodyAsync(Default.ManagerReport, strict: false);
            await call.AnswerAsync(call.Part.Peers.Take(report), Default.ManagerReport);
        }, Default.ManagerReport, Default.ManagerReport, Quiet: true),
        new(Post, "/v1/managers/store", Access.Manage, "Internal: add a new manager as an etcd member", async call =>
        {
            var request = await call.BodyAsync(Default.StoreJoinRequest, strict: false);
            if (call.Caller.NodeId != request.NodeId)
                throw Refuse.Forbidden(call.By, "a manager can request etcd membership only for itself",
                    "send the request from the manager that is joining");
            await EtcdCompatibility.RequireAsync(
                call.Part.Store, Resolve.Node(call.Current, request.NodeId).Name, request.EtcdVersion, call.Aborted);
            await call.AnswerAsync(await call.Part.Store.AddMemberAsync(request, call.Aborted), Default.StoreJoinResponse);
        }, Default.StoreJoinRequest, Default.StoreJoinResponse),
        new(Post, "/v1/tokens/role", Access.Read, "Internal: look up the role of a join token without using it", async call =>
        {
            var request = await call.BodyAsync(OverlayNetJson.Default.TokenRoleRequest, strict: false);
            var verdict = await call.Secrets.JudgeAsync(request.Token, call.Aborted);
            await call.AnswerAsync(new TokenRoleResponse(verdict.Role), OverlayNetJson.Default.TokenRoleResponse);
        }, OverlayNetJson.Default.TokenRoleRequest, OverlayNetJson.Default.TokenRoleResponse, Quiet: true),
        new(Get, "/v1/managers/events", Access.Read, "List this manager's events, one JSON object per line",
            call => EventStream.AnswerAsync(call, call.Part.Events),
            null, OverlayNetJson.Default.ClusterEvent, ContentType: "application/x-ndjson",
            Query: [new("since", "only events after this sequence number, or within a duration such as 10m"),
                new("follow", "true: keep streaming new events", IsFlag: true)]),
        new(Post, "/v1/nodes/{ref}/promote", Access.Manage, "Promote a worker to manager", PromoteAsync, null, OverlayNetJson.Default.Node),
        new(Get, "/v1/nodes/{ref}/promotion", Access.Manage, "Check that a worker can be promoted, and change nothing", async call =>
        {
            var node = Resolve.Node(call.Current, call.Route("ref"));
            await call.Part.CheckPromotionAsync(node, call.Aborted);
            await call.AnswerAsync(node, OverlayNetJson.Default.Node);
        }, null, OverlayNetJson.Default.Node),
        new(Post, "/v1/nodes/{id}/certificate", Access.OwnNode, "Internal: issue a certificate for a node's current role", CertificateAsync,
            Default.CertificateRequestBody, Default.CertificateResponse),
        new(Post, "/v1/nodes/{id}/assert", Access.OwnNode, "Internal: re-register a node's endpoints after a restore", async call =>
        {
            call.MayActFor(call.Route("id"));
            var request = await call.BodyAsync(Default.AssertRequest, strict: false, max: MaxReportBytes);
            if (request.Incarnation != call.Current.Incarnation)
                throw Refuse.Conflict("other-incarnation", "incarnation",
                    request.Incarnation.ToString(System.Globalization.CultureInfo.InvariantCulture),
                    $"the cluster state was restored or recovered, and its generation number is now {call.Current.Incarnation}",
                    "fetch the current cluster state (GET /v1/snapshot) and retry");
            await call.AnswerAsync(await call.Registry.Reports.TakeAsync(call.Route("id"), request, call.By, call.Aborted),
                Default.AssertResponse);
        }, Default.AssertRequest, Default.AssertResponse),
    ];

    private static async Task PromoteAsync(ApiCall call)
    {
        var node = Resolve.Node(call.Current, call.Route("ref"));
        await call.Part.CheckPromotionAsync(node, call.Aborted);
        await call.AnswerAsync(await call.Registry.Nodes.SetRoleAsync(node.Id, NodeRole.Manager, call.By, call.Aborted),
            OverlayNetJson.Default.Node);
    }

    private static async Task CertificateAsync(ApiCall call)
    {
        var id = call.Route("id");
        call.MayActFor(id);
        var request = await call.BodyAsync(Default.CertificateRequestBody, strict: false);
        if (!call.Current.Nodes.TryGetValue(id, out var node))
            throw Refuse.NodeUnknown(id);
        using var authority = await call.Secrets.AuthorityAsync(call.Aborted);
        try
        {
            await call.AnswerAsync(new CertificateResponse
            {
                Role = node.Role,
                Certificate = authority.Sign(request.Csr, new CertificateSubject(node.Id, node.Role, call.Current.ClusterId), node.Name,
                    node.Address),
            }, Default.CertificateResponse);
        }
        catch (CryptographicException e)
        {
            throw Refuse.Invalid("invalid-csr", "csr", null, $"the certificate request cannot be signed: {e.Message}",
                "send a PKCS#10 request (PEM) for an ECDSA P-256 key");
        }
    }
}
