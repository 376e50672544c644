using System.Security.Cryptography;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Simulation.Etcd;
using OverlayNet.Simulation.Machines;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Daemons;

/// <summary>A machine with its daemon and its containers, and what its operator can do to it.</summary>
internal sealed class Host(Lan lan, Machine machine, bool isTraced)
{
    // Parsing an identity costs more than everything else that a start does.
    private readonly Dictionary<string, NodeIdentity> _identities = [];
    private readonly ILoggerFactory _loggers = isTraced ? new TraceLog(lan.Clock, machine.Name) : NullLoggerFactory.Instance;

    // Of the daemon, also while the host is no member.
    private ProcessLife? _life = new(lan.Clock);

    public Machine Machine => machine;

    public string Name => machine.Name;

    public Disk Disk => machine.Disk;

    /// <summary>Null: no daemon runs, or the host is no member.</summary>
    public SimulatedDaemon? Daemon { get; private set; }

    /// <summary>Its gates, which outlive it until their deadlines.</summary>
    public Fences? Fences { get; private set; }

    public bool IsRunning => _life is not null;

    /// <summary>The running containers by name, each with the endpoint that it was started with.</summary>
    public Dictionary<string, Endpoint> Containers { get; } = [];

    /// <summary>Of the etcd data on its disk, whatever the daemon believes; null: it has none.</summary>
    public LogEntry? StoredLog =>
        Daemon?.Manager?.Store.Record is { } record && Disk.Stores.GetValueOrDefault(record.DataDirectory) is { IsDamaged: false } data
            ? data.Log : null;

    /// <inheritdoc cref="StoredLog"/>
    public RegistryPosition? StoredPosition => StoredLog is { } log ? new(Daemon!.Manager!.Store.Record!.Incarnation, log.Revision) : null;

    /// <summary>Called with each daemon before it does anything.</summary>
    public event Action<SimulatedDaemon>? Starting;

    private Uri Api => new($"https://{machine.Host}:{Lan.ApiPort}");

    private string Namespaces => Directory.CreateDirectory($"{Disk.State}.netns").FullName;

    public async Task InitAsync()
    {
        var store = new FakeDatabases(Disk, _life!).Open(Path.Combine(Disk.State, StoreFiles.DatabaseFile));
        await StartAsync(await ClusterInit.RunAsync(store, Disk.State, new InitRequest { Address = machine.Address }, Name, time: _life),
            store);
    }

    /// <summary>Restores a backup on a host that is no member.</summary>
    public async Task<StepsReport> RestoreAsync(string file)
    {
        var (options, life) = (SimulatedDaemon.OptionsOf(machine), _life!);
        var prepared = FirstRestore.Prepare(options, new RestoreRequest { File = file, Address = machine.Address }, life);
        var restored = await FirstRestore.RunAsync(options, prepared, new FakeDatabases(Disk, life), life, default);
        await StartAsync(restored.Identity, restored.Store);
        return prepared.Backup.Preview(file, prepared.Plan.Changes) with { Incarnation = restored.Store.Identity.Incarnation };
    }

    /// <summary>Joins, or joins again as the same node, with a token from the manager.</summary>
    public async Task JoinAsync(Host manager, NodeRole role)
    {
        var (life, previous) = (_life!, Daemon is null ? null : machine.Identity!.Current);
        var tokens = await manager.CallAsync(TokensApi.Show);
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var csr = NodeKeys.CreateRequest(key, Name);
        var request = new JoinRequest
        {
            Token = role == NodeRole.Manager ? tokens.Manager : tokens.Worker,
            NodeName = Name,
            Address = machine.Address,
            Csr = csr,
            HasEtcd = true,
            Previous = previous is null ? null : Rejoin.Prove(previous.Certificate, csr),
        };
        using var http = new HttpClient(new FakeTransport(lan, machine, life).ToAnyone()) { Timeout = Timeout.InfiniteTimeSpan };
        using var message = ClusterApi.Join.ToRequest(request);
        message.RequestUri = new Uri(manager.Api, message.RequestUri!);
        var answer = await ReadAsync(await http.SendAsync(message), ClusterApi.Join);
        if (previous is null)
        {
            var membership = new Membership
            {
                NodeId = answer.NodeId,
                NodeName = Name,
                ClusterId = answer.ClusterId,
                ClusterDomain = answer.ClusterDomain,
                Dc = answer.Dc,
                Role = answer.Role,
                Address = machine.Address,
                Managers = answer.Managers,
            };
            await StartAsync(NodeIdentity.Save(Disk.State, membership, answer.Certificate, key, answer.Ca), null);
            return;
        }
        NodeIdentity.ReplaceAuthorities(Disk.State, answer.Ca).Dispose();
        await Daemon!.RejoinAsync(NodeIdentity.Replace(Disk.State, previous.Membership with { Managers = answer.Managers },
            answer.Certificate, key));
    }

    /// <summary>Switches the machine on, and starts the daemon, unless it runs or cannot open its files.</summary>
    public async Task BootAsync()
    {
        if (IsRunning || Disk.IsFull)
            return;
        (machine.IsOn, _life) = (true, new ProcessLife(lan.Clock));
        if (!NodeIdentity.Exists(Disk.State))
            return;
        var files = string.Concat(new[] { "node.json", "node.pem", "ca.pem" }.Select(file =>
            File.ReadAllText($"{Disk.State}/identity/{file}")));
        await StartAsync(_identities.TryGetValue(files, out var known) ? known : _identities[files] = NodeIdentity.Load(Disk.State)!, null);
    }

    public void KillDaemon()
    {
        Daemon?.Kill();
        _life?.End();
        (Daemon, _life) = (null, null);
    }

    public void PowerOff()
    {
        machine.IsOn = false;
        KillDaemon();
        machine.Etcd?.Exit("the host lost power");
        lan.Raft.Settle();
        Fences = null;
        Containers.Clear();
        Directory.Delete(Namespaces, recursive: true);
    }

    public async Task StartContainerAsync(string name, Network network)
    {
        var (daemon, netns) = (Daemon!, Path.Combine(Namespaces, name));
        if (File.Exists(netns))
            return;
        File.CreateSymbolicLink(netns, "/proc/self/ns/net");
        try
        {
            (Containers[name], _) = await daemon.Endpoints.CreateAsync(new EndpointCreateRequest
            {
                Id = $"{daemon.Self.NodeId}-{name}",
                Name = name,
                NodeId = daemon.Self.NodeId,
                Network = network.Id,
                Netns = netns,
                RestartName = name,
            }, default);
        }
        catch
        {
            File.Delete(netns);
            throw;
        }
    }

    /// <summary>The daemon notices by itself.</summary>
    public void StopContainer(string name)
    {
        Containers.Remove(name);
        File.Delete(Path.Combine(Namespaces, name));
    }

    /// <summary>Sends a request to the daemon's unix socket.</summary>
    public async Task<TAnswer> CallAsync<TBody, TAnswer>(ApiOperation<TBody, TAnswer> operation, TBody? body = default)
    {
        var listener = machine.Listener ?? throw new HttpRequestException("the daemon does not run");
        using var request = body is null ? operation.ToRequest() : operation.ToRequest(body);
        request.RequestUri = new Uri(Api, request.RequestUri!);
        var response = await listener.AnswerAsync(request, null, null, new Connection(() => true, () => !listener.Life.IsOver), default);
        return await ReadAsync(response ?? throw new HttpRequestException("the daemon has ended"), operation);
    }

    private static async Task<TAnswer> ReadAsync<TBody, TAnswer>(HttpResponseMessage response, ApiOperation<TBody, TAnswer> operation)
    {
        using (response)
        {
            return response.IsSuccessStatusCode
                ? JsonSerializer.Deserialize(await response.Content.ReadAsByteArrayAsync(), operation.Response!)!
                : throw new RegistryException((int)response.StatusCode, await ErrorBody.ReadAsync(response, default)
                    ?? new ErrorBody { Code = ErrorCodes.UnknownRoute, Message = "this node is no manager" });
        }
    }

    private async Task StartAsync(NodeIdentity identity, IEmbeddedStore? store)
    {
        Daemon = new SimulatedDaemon(lan, machine, identity, _life!, _loggers);
        Fences = Daemon.Fences;
        Starting?.Invoke(Daemon);
        await Daemon.StartAsync(store);
    }
}
