using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis;

/// <summary>A node with everything that the checks look at, read at one moment, and its daemon to ask.</summary>
internal sealed class NodeReading : IDisposable
{
    // They come once a second.
    private static readonly TimeSpan Heartbeats = TimeSpan.FromSeconds(2);
    private readonly ApiClient _api;

    private NodeReading(NodeView node, ApiClient api, CheckupInput input) => (Node, _api, Input) = (node, api, input);

    public NodeView Node { get; }

    public CheckupInput Input { get; }

    public bool IsRunning => Node.Condition == DaemonCondition.Running;

    /// <returns>Null when neither daemon nor disk knows a cluster.</returns>
    public static async Task<NodeReading?> TakeAsync(string socket, Func<ApiClient> connect, string state, CancellationToken cancellation)
    {
        if (await NodeView.OpenAsync(socket, state, cancellation) is not { } node)
            return null;
        var api = connect();
        try
        {
            IReadOnlyList<string>? upstreams = null;
            IReadOnlyList<VipExplanation> vips = [];
            if (node.Condition == DaemonCondition.Running)
            {
                upstreams = await AskAsync(() => api.CallAsync(DnsApi.Upstreams, cancellation));
                vips = node.Snapshot.Vips.Count == 0
                    ? []
                    : await AskAsync(() => api.CallAsync(VipsApi.Explain, cancellation)) ?? [];
            }
            var input = CheckupInput.Read(node, upstreams, vips, new Investigator(node, new RemoteProbes(node, api)), TimeProvider.System);
            if (node.Condition != DaemonCondition.Running)
                return new NodeReading(node, api, input);
            var read = Stopwatch.StartNew();
            void Await(TimeSpan age)
            {
                if (age - read.Elapsed is { Ticks: > 0 } rest)
                    Thread.Sleep(rest);
            }
            T? Wait<T>(Func<Task<T>> question) where T : class => AskAsync(question).GetAwaiter().GetResult();
            return new NodeReading(node, api, input with
            {
                PathTo = (other, network, family) => Wait(() => api.CallAsync(
                    NodesApi.ProbePath.For(other).With(("network", network), ("family", Text.Number(family))), cancellation)),
                Theirs =
                    other =>
                        Wait(() => api.CallAsync(NodesApi.Doctor.For(other), cancellation))?.Findings,
                Resolve = (name, type) =>
                    Wait(() => api.CallAsync(DnsApi.Query.With(("name", name), ("type", type)), cancellation)),
                Later = () =>
                {
                    Await(Attempt.Moment);
                    return Wait(() => api.CallAsync(ClusterApi.Snapshot, cancellation));
                },
                LaterStatus = () =>
                {
                    Await(Heartbeats);
                    return Wait(() => api.CallAsync(DaemonApi.Status, cancellation));
                },
                BackendsOf = service => !node.Status!.ManagersReachable ? null
                    : Wait(() =>
                        api.CallAsync(ServicesApi.Backends.For(service.Id), cancellation)),
                Firewall = () => Wait(() => api.CallAsync(DaemonApi.Firewall, cancellation)),
                Own = () => Wait(() => api.CallAsync(DaemonApi.Doctor, cancellation)),
            });
        }
        catch
        {
            api.Dispose();
            node.Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        _api.Dispose();
        Node.Dispose();
    }

    private static async Task<T?> AskAsync<T>(Func<Task<T>> question) where T : class
    {
        try
        {
            return await question();
        }
        catch (Exception e) when (e is DaemonUnreachable or CommandFailure)
        {
            // It went away between two questions, or is of another version: the rest is checked all the same.
            return null;
        }
    }
}
