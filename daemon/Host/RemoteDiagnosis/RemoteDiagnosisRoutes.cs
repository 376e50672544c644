using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.RemoteDiagnosis;

/// <summary>What any node answers another one about itself, by mutual TLS on the API's port: its clock, probes of the way between the two,
/// and captures for a manager.</summary>
/// <remarks>None of it needs a registry that lives: who asks is judged by the snapshot this node has.</remarks>
internal static class RemoteDiagnosisRoutes
{
    public static void Map(IEndpointRouteBuilder app, Func<ApiServices> services, NodeContext local, CaptureStream captures,
        PathAnswers paths, HostExamination host, ProbeAgents probes)
    {
        ApiRoute[] routes =
        [
            NodeToNodeApi.Clock.Answer(_ => new PeerClock { UnixNs = WallClock.Nanoseconds }),
            NodeToNodeApi.Capture.Handle(call => captures.AnswerAsync(call, local)),
            NodeToNodeApi.StartPathProbe.Answer(
                (call, request) => paths.Begin(local.Follower.Current, local.Membership.NodeId, call.Caller.NodeId!, request)),
            NodeToNodeApi.FinishPathProbe.Answer(
                async call => new PathProbeSeen { Arrived = await paths.EndAsync(call.Route("id"), call.Aborted) }),
            NodeToNodeApi.Doctor.Answer(call => host.ReportAsync().WaitAsync(call.Aborted)),
            NodeToNodeApi.FullDoctor.Answer(call => host.ReportAsync(isFull: true).WaitAsync(call.Aborted)),
            NodeToNodeApi.StartTestPackets.Answer((call, request) =>
            {
                var snapshot = local.Follower.Current;
                ProbeRequestRules.Check(request, Resolve.Node(snapshot, call.Caller.NodeId!), snapshot.Services.Values,
                    snapshot.Vips.Values);
                return probes.StartAsync(request, call.Aborted);
            }),
            NodeToNodeApi.FinishTestPackets.Answer(call => probes.FinishAsync(call.Route("id"), call.Aborted)),
        ];
        foreach (var route in routes)
            route.Map(app, services);
    }
}
