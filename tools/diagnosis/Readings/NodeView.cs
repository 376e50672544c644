using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Offline;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>How the node's daemon is.</summary>
internal enum DaemonCondition
{
    Running,

    /// <summary>Its process is stopped (SIGSTOP, a debugger, a frozen cgroup).</summary>
    Frozen,

    /// <summary>Its process is there and does not answer.</summary>
    Hung,
    Dead,
}

/// <summary>A node as it can be seen from outside its daemon: desired state from the daemon or from its disk, and the kernel.</summary>
internal sealed class NodeView : IDisposable
{
    // A busy daemon answers its status at once; one that takes this long is of no use to anybody.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);

    /// <summary>A daemon takes no longer to end, nor to start.</summary>
    public static readonly TimeSpan Change = TimeSpan.FromSeconds(5);

    private NodeView(string nodeId, RegistrySnapshot snapshot, StatusReport? status, DaemonCondition condition, string? why, int? pid,
        string state, NetworkNamespace host)
    {
        (NodeId, Status, Condition, Why, Pid, State, Host) = (nodeId, status, condition, why, pid, state, host);
        Snapshot = snapshot.UsableBy(nodeId);
        Vteps = new Vteps(snapshot.ClusterId, snapshot.Nodes);
        Reachability = new NodeReachability(status, Snapshot);
        Self = snapshot.Nodes.FirstOrDefault(node => node.Id == nodeId);
    }

    public string NodeId { get; }

    public RegistrySnapshot Snapshot { get; }

    public Vteps Vteps { get; }

    /// <summary>Null when the daemon does not answer.</summary>
    public StatusReport? Status { get; }

    public NodeReachability Reachability { get; }

    public DaemonCondition Condition { get; }

    /// <summary>Why it does not answer.</summary>
    public string? Why { get; }

    public int? Pid { get; }

    /// <summary>The daemon's state directory.</summary>
    public string State { get; }

    /// <summary>The namespace the daemon runs in, which the underlay belongs to.</summary>
    public NetworkNamespace Host { get; }

    /// <summary>Null: the registry does not know this node.</summary>
    public Node? Self { get; }

    public string Name => Self?.Name ?? NodeId;

    /// <summary>Networks with an endpoint on this node: those it builds.</summary>
    public IEnumerable<Network> Networks =>
        Snapshot.Networks.Where(
            network => Snapshot.Endpoints.Any(endpoint => endpoint.NetworkId == network.Id && endpoint.NodeId == NodeId));

    /// <returns>Null when neither daemon nor disk knows a cluster.</returns>
    public static async Task<NodeView?> OpenAsync(string socket, string state, CancellationToken cancellation)
    {
        var pid = ListenerOf(socket);
        string why;
        if (pid is { } stopped && IsStopped(stopped))
        {
            why = $"process {Text.Number(stopped)} is stopped";
        }
        else
        {
            try
            {
                using var api = new ApiClient(socket, Timeout);
                var status = await api.CallAsync(DaemonApi.Status, cancellation);
                if (status.NodeId is not { } id)
                    return null;
                var snapshot = await api.CallAsync(ClusterApi.Snapshot, cancellation);
                if (status.PendingRemovals is { } gone)
                    snapshot = snapshot with { Endpoints = [.. snapshot.Endpoints.ExceptBy(gone, endpoint => endpoint.Id)] };
                pid ??= status.Pid;
                return new NodeView(id, snapshot, status, DaemonCondition.Running, null, pid, StateOf(pid) ?? state, HostOf(pid));
            }
            catch (DaemonUnreachable failure)
            {
                why = failure.Message;
            }
        }
        state = StateOf(pid) ?? state;
        var disk = KernelAndDisk.Look(state);
        pid ??= disk.Pid;
        var condition = pid is null ? DaemonCondition.Dead : IsStopped(pid.Value) ? DaemonCondition.Frozen : DaemonCondition.Hung;
        return disk is { NodeId: { } node, Snapshot: { } known }
            ? new NodeView(node, known, null, condition, why, pid, state, HostOf(pid))
            : null;
    }

    public string NodeNameOf(string id) => Snapshot.Nodes.FirstOrDefault(node => node.Id == id)?.Name ?? id;

    /// <summary>A daemon that is so young need not answer yet.</summary>
    public static bool IsStarting(int pid)
    {
        try
        {
            using var process = System.Diagnostics.Process.GetProcessById(pid);
            return DateTime.Now - process.StartTime < Change;
        }
        catch (Exception e) when (e is ArgumentException or InvalidOperationException or System.ComponentModel.Win32Exception)
        {
            // It has ended meanwhile.
            return false;
        }
    }

    /// <summary>By a signal. A process under strace is in another state for moments, and keeps working.</summary>
    public static bool IsStopped(int pid) => ProcessTable.StatusOf(pid, "State") is ['T', ..];

    public void Dispose() => Host.Dispose();

    /// <summary>The process that listens on a unix socket; it need not answer for that.</summary>
    private static int? ListenerOf(string path)
    {
        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified) { Blocking = false };
        try
        {
            socket.Connect(new UnixDomainSocketEndPoint(path));
            return PeerCredentials.Of(socket).Pid is > 0 and var pid ? pid : null;
        }
        catch (SocketException)
        {
            return null;
        }
    }

    /// <summary>Where a running daemon holds its lock: its state directory, whatever configuration it was given.</summary>
    private static string? StateOf(int? pid) => pid is null ? null : Path.GetDirectoryName(ProcessTable.DescriptorsOf(pid.Value)
        .Select(descriptor => descriptor.Target).FirstOrDefault(target => Path.GetFileName(target) == "daemon.lock"));

    /// <summary>The network namespace of the daemon with that pid, or else this process's.</summary>
    public static NetworkNamespace HostOf(int? pid)
    {
        try
        {
            return pid is { } known ? NetworkNamespace.Open(ProcessTable.NetnsPath(known)) : NetworkNamespace.OpenHost();
        }
        catch (KernelException)
        {
            return NetworkNamespace.OpenHost();
        }
    }
}
