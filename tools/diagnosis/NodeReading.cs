using System.Diagnostics;
using System.Globalization;
using OverlayNet.Contracts;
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
                upstreams = await AskAsync(() => api.GetAsync("/v1/dns/upstreams", OverlayNetJson.Default.ListString, cancellation));
                vips = node.Snapshot.Vips.Count == 0
                    ? []
                    : await AskAsync(() => api.GetAsync("/v1/vip-explain", OverlayNetJson.Default.ListVipExplanation, cancellation)) ?? [];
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
                PathTo = (other, network, family) => Wait(() => api.GetAsync(
                    string.Create(CultureInfo.InvariantCulture,
                        $"/v1/nodes/{Uri.EscapeDataString(other)}/path?network={Uri.EscapeDataString(network)}&family={family}"),
                        OverlayNetJson.Default.PathReport, cancellation)),
                Theirs =
                    other =>
                        Wait(() => api.GetAsync($"/v1/nodes/{Uri.EscapeDataString(other)}/doctor", OverlayNetJson.Default.DoctorReport,
                            cancellation))?.Findings,
                Resolve = (name, type) =>
                    Wait(() => api.GetAsync($"/v1/dns/query?name={Uri.EscapeDataString(name)}&type={type}",
                        OverlayNetJson.Default.DnsQueryReport, cancellation)),
                Later = () =>
                {
                    Await(Attempt.Moment);
                    return Wait(() => api.GetAsync("/v1/snapshot", OverlayNetJson.Default.RegistrySnapshot, cancellation));
                },
                LaterStatus = () =>
                {
                    Await(Heartbeats);
                    return Wait(() => api.GetAsync("/v1/status", OverlayNetJson.Default.StatusReport, cancellation));
                },
                BackendsOf = service => !node.Status!.ManagersReachable ? null
                    : Wait(() =>
                        api.GetAsync($"/v1/services/{service.Id}/backends", OverlayNetJson.Default.ListBackendReport, cancellation)),
                Own = () => Wait(() => api.GetAsync("/v1/doctor", OverlayNetJson.Default.DoctorReport, cancellation)),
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
