using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.RemoteDiagnosis;

/// <summary>What any node answers another one about itself, by mutual TLS on the API's port: its clock, probes of the way between the two,
/// and captures for a manager.</summary>
/// <remarks>None of it needs a registry that lives: who asks is judged by the snapshot this node has.</remarks>
internal static class RemoteDiagnosisRoutes
{
    public const string Clock = "/v1/peer/clock", Capture = "/v1/peer/capture", Path = "/v1/peer/path", Doctor = "/v1/peer/doctor",
        TestPackets = "/v1/peer/test-packets";

    public static void Map(IEndpointRouteBuilder app, Func<ApiServices> services, NodeContext local, CaptureStream captures,
        PathAnswers paths, HostExamination host, ProbeAgents probes)
    {
        ApiRoute[] routes =
        [
            new("GET", Clock, Access.Read, "Get the time of this node's clock",
                call => call.AnswerAsync(new PeerClock { UnixNs = WallClock.Nanoseconds }, Default.PeerClock), null, Default.PeerClock),
            new("GET", Capture, Access.Manage, "Capture packets on this node as pcapng", call => captures.AnswerAsync(call, local),
                ContentType: CaptureStream.ContentType, Query: CaptureStream.Parameters),
            new("POST", Path, Access.Read, "Start a path probe: exchange test datagrams with another node through an overlay network",
                async call =>
            {
                var request = await call.BodyAsync(Default.PathProbeRequest, strict: false);
                await call.AnswerAsync(paths.Begin(local.Follower.Current, local.Membership.NodeId, call.Caller.NodeId!, request),
                    Default.PathProbeStarted);
            }, Default.PathProbeRequest, Default.PathProbeStarted, Quiet: true),
            new("GET", Path + "/{id}", Access.Read, "Get the result of a path probe", async call =>
                await call.AnswerAsync(new PathProbeSeen { Arrived = await paths.EndAsync(call.Route("id"), call.Aborted) },
                    Default.PathProbeSeen), null, Default.PathProbeSeen),
            new("GET", Doctor, Access.Read, "Run the host checks (settings, interfaces, firewall) on this node", async call =>
                await call.AnswerAsync(await host.ReportAsync().WaitAsync(call.Aborted), Default.DoctorReport), null, Default.DoctorReport,
                Quiet: true),
            new("POST", TestPackets, Access.Read, "Start to watch a probe packet for another node", async call =>
            {
                var (request, snapshot) = (await call.BodyAsync(ProbeJson.Default.ProbeRequest, strict: false), local.Follower.Current);
                ProbeRequestRules.Check(request, Resolve.Node(snapshot, call.Caller.NodeId!), snapshot.Services.Values,
                    snapshot.Vips.Values);
                await call.AnswerAsync(await probes.StartAsync(request, call.Aborted), ProbeJson.Default.ProbeStarted);
            }, ProbeJson.Default.ProbeRequest, ProbeJson.Default.ProbeStarted, Quiet: true),
            new("POST", TestPackets + "/{id}", Access.Read, "Send the requested probe packets, and report what was seen", async call =>
                await call.AnswerAsync(await probes.FinishAsync(call.Route("id"), call.Aborted), ProbeJson.Default.ProbeReport),
                null, ProbeJson.Default.ProbeReport, Quiet: true),
        ];
        foreach (var route in routes)
            app.MapMethods(route.Path, [route.Method], context => RequestHandler.HandleAsync(context, route, services()));
    }
}
