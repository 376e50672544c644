using System.Globalization;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Offline;

/// <summary>What can be said of a node whose daemon does not answer: its last snapshot on disk against what the kernel has.</summary>
internal sealed class KernelAndDisk
{
    public const string DefaultState = "/var/lib/overlaynet";
    public const string StateVariable = "OVERLAYNET_STATE";

    private readonly string _state;
    private readonly List<string> _differences = [];
    private readonly List<NetworkStatus> _networks = [];
    private Identity? _identity;
    private RegistrySnapshot? _snapshot;
    private int? _pid;

    private KernelAndDisk(string state) => _state = state;

    /// <summary>Reads the state directory and lists the namespaces; a file that is missing or broken is said, not thrown.</summary>
    public static KernelAndDisk Look(string stateDirectory)
    {
        var look = new KernelAndDisk(stateDirectory);
        if (!Directory.Exists(stateDirectory))
        {
            look._differences.Add($"there is no state directory {stateDirectory} (use --state to give another path)");
            return look;
        }
        look._pid = look.RunningHolder();
        look._identity = look.ReadIdentity();
        look._snapshot = look.ReadSnapshot();
        if (look._identity is not null && look._snapshot is not null)
            look.Compare(look._identity.Id, look._snapshot);
        return look;
    }

    /// <summary>Null when the disk does not say.</summary>
    public string? NodeId => _identity?.Id;

    /// <summary>The process that has the state directory; null: none runs.</summary>
    public int? Pid => _pid;

    /// <summary>The last snapshot on disk; null when there is none.</summary>
    public RegistrySnapshot? Snapshot => _snapshot;

    public StatusReport ToStatus(string why) => new()
    {
        Daemon = _pid is null ? "dead" : "hung",
        Pid = _pid,
        ClusterId = _snapshot?.ClusterId,
        NodeId = _identity?.Id,
        NodeName = Self?.Name ?? _identity?.Name,
        Role = Self?.Role,
        Witness = Self?.Witness == true,
        RegistryRevision = _snapshot?.Revision ?? 0,
        AppliedRevision = _snapshot?.Revision ?? 0,
        Parts =
        [
            new PartStatus
            {
                Name = "daemon",
                Ok = false,
                Detail = _pid is null ? "not running; the kernel keeps forwarding with its last " +
                    "configuration" : "the process is running but does not respond",
                LastError = why,
            },
            new PartStatus
            {
                Name = "kernel",
                Ok = _differences.Count == 0,
                Revision = _snapshot?.Revision ?? 0,
                Detail = _differences.Count == 0 ? "network namespaces match the cached cluster state" : "",
                LastError = _differences.Count == 0 ? null : string.Join("; ", _differences),
            },
        ],
        Nodes = [.. (_snapshot?.Nodes ?? []).Select(
            node => new NodeLag
            {
                Name = node.Name,
                Role = node.Role,
                Witness = node.Witness,
                State = node.State,
                Address = node.Address,
            })],
        Networks = _networks,
        Services = _snapshot is null ? [] : [.. ServiceBackends.OfAll(_snapshot).Select(Describe)],
    };

    public DoctorReport ToDoctor(string why) => new()
    {
        Node = Self?.Name ?? _identity?.Name ?? Environment.MachineName,
        Checked = ["daemon.alive", "desired-state.namespaces"],
        Findings =
        [
            DoctorChecks.DaemonAlive.Found("overlaynetd", why, null,
                _pid is null
                    ? "start overlaynetd; the daemon takes over the existing kernel configuration"
                    : $"inspect the hung daemon (process {_pid.Value.ToString(CultureInfo.InvariantCulture)}), or kill and restart it; " +
                        "container connections stay open"),
            .. _differences.Select(
                difference => DoctorChecks.DesiredStateNamespaces.Found(_state, difference, null,
                    "start overlaynetd; the daemon repairs the kernel configuration when it starts")),
        ],
    };

    private Node? Self => _snapshot?.Nodes.FirstOrDefault(node => node.Id == _identity?.Id);

    private void Compare(string nodeId, RegistrySnapshot snapshot)
    {
        var prefix = ObjectNames.NetnsPrefix(nodeId);
        var present = NamedNamespaces.List().Where(
            name => name.StartsWith(prefix, StringComparison.Ordinal) && NamedNamespaces.Exists(name)).ToHashSet();
        foreach (var network in snapshot.Networks.OrderBy(network => network.Name, StringComparer.Ordinal))
        {
            var endpoints = snapshot.Endpoints.Where(endpoint => endpoint.NetworkId == network.Id).ToList();
            var local = endpoints.Where(endpoint => endpoint.NodeId == nodeId).ToList();
            var netns = ObjectNames.Netns(nodeId, network);
            var here = present.Remove(netns);
            if (local.Count > 0 && !here)
                _differences.Add($"namespace {netns} of network {network.Name} is missing");
            foreach (var endpoint in local.Where(endpoint => endpoint.Kind == EndpointKind.Container && !File.Exists(endpoint.Netns)))
                _differences.Add($"namespace {endpoint.Netns} of endpoint {endpoint.Name} no longer exists");
            _networks.Add(new NetworkStatus
            {
                Name = network.Name,
                Vni = network.Vni,
                Subnets = string.Join(", ", network.Subnets()),
                Present = here,
                Netns = here ? netns : "",
                LocalEndpoints = local.Count(endpoint => endpoint.Kind == EndpointKind.Container),
                RemoteEndpoints = endpoints.Count(endpoint => endpoint.NodeId != nodeId && endpoint.Kind == EndpointKind.Container),
            });
        }
        _differences.AddRange(
            present.Order(StringComparer.Ordinal).Select(left => $"namespace {left} belongs to no network in the cached cluster state"));
    }

    private ServiceStatus Describe(ServiceBackends backends)
    {
        var network = _snapshot!.Networks.FirstOrDefault(known => known.Id == backends.Service.NetworkId);
        return backends.ToStatus(network) with { Why = "from cached cluster state" };
    }

    private int? RunningHolder()
    {
        try
        {
            return int.TryParse(File.ReadAllText(Path.Combine(_state, "daemon.pid")), NumberStyles.None | NumberStyles.AllowTrailingWhite,
                CultureInfo.InvariantCulture, out var pid)
                && ProcessTable.Read(pid, "cmdline")?.Contains("overlaynetd", StringComparison.Ordinal) == true
                ? pid
                : null;
        }
        catch (IOException)
        {
            return null;
        }
    }

    private Identity? ReadIdentity()
    {
        var path = Path.Combine(_state, "identity", "node.json");
        try
        {
            using var document = JsonDocument.Parse(File.ReadAllBytes(path));
            var root = document.RootElement;
            if (Member(root, "nodeId") is { Length: > 0 } id)
                return new Identity(id, Member(root, "nodeName"));
            _differences.Add($"{path} contains no node ID");
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            _differences.Add($"{path} does not exist: this node is not a member of a cluster");
        }
        catch (Exception e) when (e is IOException or JsonException)
        {
            _differences.Add($"cannot read {path}: {e.Reason()}");
        }
        return null;
    }

    private RegistrySnapshot? ReadSnapshot()
    {
        var path = Path.Combine(_state, "snapshot.json");
        try
        {
            using var stream = File.OpenRead(path);
            return JsonSerializer.Deserialize(stream, OverlayNetJson.Default.RegistrySnapshot);
        }
        catch (Exception e) when (e is IOException or JsonException)
        {
            _differences.Add(e is FileNotFoundException
                ? $"{path} does not exist: this node has never received the cluster state from a manager"
                : $"cannot read {path}: {e.Reason()}");
            return null;
        }
    }

    private static string? Member(JsonElement element, string name) =>
        element.ValueKind == JsonValueKind.Object && element.TryGetProperty(name, out var value) && value.ValueKind == JsonValueKind.String
            ? value.GetString()
            : null;

    private sealed record Identity(string Id, string? Name);
}
