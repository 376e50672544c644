using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Simulation.Daemons;
using OverlayNet.Simulation.Machines;

namespace OverlayNet.Simulation.Histories;

/// <summary>Gives the commands that change or repair a cluster, and writes their results into the <see cref="Ledger"/>.</summary>
internal sealed class Operator(World world)
{
    private const string Run = "run: overlaynet ";
    private const int MaxVips = 2;
    private int _networks, _services, _vips, _catalogTokens, _backups;

    /// <summary>A container has got its address. The names are of the nodes whose reports a registry awaited when it asked.</summary>
    public event Action<Endpoint, List<string>>? Started;

    private Ledger Ledger => world.Ledger;

    /// <summary>The newest backup that was copied off a host; null: none.</summary>
    public string? Backup { get; private set; }

    public Task<bool> CreateNetworkAsync(Host manager)
    {
        var request = new NetworkCreateRequest { Name = $"net{++_networks}", Subnet = $"10.{_networks}.0.0/24" };
        return world.CommandAsync(manager, $"network create {request.Name}", () => Ledger.WriteAsync(request.Name,
            async () => Kinds.Network.Key((await manager.CallAsync(NetworksApi.Create, request)).Id)));
    }

    public Task<bool> CreateServiceAsync(Host manager, Network network)
    {
        var request = new ServiceCreateRequest { Name = $"service{++_services}", Network = network.Id, Ports = ["80"] };
        return world.CommandAsync(manager, $"service create {request.Name}", () => Ledger.WriteAsync(request.Name,
            async () => Kinds.Service.Key((await manager.CallAsync(ServicesApi.Create, request)).Id)));
    }

    public Task<bool> CreateVipAsync(Host manager, Host first, Host second) =>
        _vips >= MaxVips ? Task.FromResult(false) : CreateVipAsync(manager, _vips + 1, first, second);

    /// <summary>Removes a floating VIP, and gives its address to a new one.</summary>
    public async Task<bool> ReplaceVipAsync(Host manager, FloatingVip old, Host first, Host second)
    {
        // The command may have its effect although it fails.
        Ledger.Writes.Remove(Kinds.Vip.Key(old.Id));
        Ledger.Removed.Add(old.Id);
        return await world.CommandAsync(manager, $"floating-vip rm {old.Name}", () => manager.CallAsync(VipsApi.Remove.For(old.Id)))
            && await CreateVipAsync(manager, old.Vrid, first, second);
    }

    public Task<bool> CreateCatalogTokenAsync(Host manager) => world.CommandAsync(manager, "catalog token create",
        () => manager.CallAsync(CatalogTokensApi.Create, new CatalogTokenCreateRequest { Name = $"token{++_catalogTokens}" }));

    public Task<bool> RevokeCatalogTokenAsync(Host manager, CatalogToken token) => world.CommandAsync(manager, $"revoke {token.Name}",
        async () => Ledger.Revoked.Add((await manager.CallAsync(CatalogTokensApi.Revoke.For(token.Id))).Id));

    /// <param name="network">Null: any.</param>
    public Task<bool> StartContainerAsync(Host host, string name, Network? network = null) => world.CommandAsync(host, $"run {name}",
        async () =>
        {
            var isNew = !host.Containers.ContainsKey(name);
            var awaited = world.Managers.SelectMany(manager => manager.Daemon!.Registry?.Nodes.WaitingFor ?? []).ToList();
            await host.StartContainerAsync(name, network ?? host.Daemon!.Follower.Current.Networks.Values.First());
            if (isNew && host.Containers.TryGetValue(name, out var started))
                Started?.Invoke(started, awaited);
        });

    public Task<bool> RotateTokenAsync(Host manager) => world.CommandAsync(manager, "token rotate worker", async () =>
    {
        var before = await manager.CallAsync(TokensApi.Show);
        await manager.CallAsync(TokensApi.Rotate.With(("role", "worker")));
        Ledger.Revoked.Add(before.Worker);
        Ledger.Undecided.Add(before.Worker);
    });

    /// <summary>Makes the manager's Raft log longer by an entry that changes no key.</summary>
    public Task<bool> WriteNothingAsync(Host manager) => world.CommandAsync(manager, "a write that fails", async () =>
        await manager.Daemon!.Manager!.Store.Etcd!.CommitAsync(
            new Transaction { Guards = [Guard.Unchanged(Keys.Cluster, 0)], Deletes = [Keys.Trace] }));

    public Task<bool> RotateAuthorityAsync(Host manager) =>
        world.CommandAsync(manager, "ca rotate", () => manager.CallAsync(ClusterApi.RotateAuthority));

    public Task<bool> SetRoleAsync(Host manager, Host node, NodeRole role) => world.CommandAsync(manager, $"make {node.Name} a {role}",
        () => manager.CallAsync((role == NodeRole.Manager ? NodesApi.Promote : NodesApi.Demote).For(node.Name)));

    public Task<bool> BackupAsync(Host manager) => world.CommandAsync(manager, "backup", async () =>
    {
        var file = Path.Combine(world.Directory, $"{++_backups}.backup");
        await manager.Daemon!.Manager!.Recovery.BackupAsync(file, default);
        Backup = file;
    });

    public async Task<bool> RestoreAsync(Host host, RestoreRequest request)
    {
        var knowsAllRotations = Ledger.SplitAt is null && host.Daemon?.Manager is { IsWorking: true, StoreProblem: null };
        // A rotation during the restore makes the other managers' store diverge.
        string[] earlier = [.. Ledger.Revoked];
        var isDone = await ChooseAsync(host, $"restore {request.File}",
            () => host.Daemon is { } daemon ? daemon.Manager!.Recovery.RestoreAsync(request, default) : host.RestoreAsync(request.File));
        // The next rotation or warning would hide it from the check at the end.
        if (isDone && knowsAllRotations)
            _ = CheckTokenAsync(host, [.. earlier.Intersect(Ledger.Revoked)]);
        return isDone;
    }

    public Task<bool> RecoverAsync(Host manager, IReadOnlyList<string> destroyed) =>
        world.CommandAsync(manager, $"recover --destroyed {string.Join(' ', destroyed)}", async () =>
        {
            world.NoteSplit();
            var (position, store) = (manager.StoredPosition, manager.Daemon!.Manager!.Store);
            var before = store.Record?.Token;
            var newer = NewerManagers(manager, position);
            Ledger.Read(await manager.Daemon!.Manager!.Recovery.RecoverAsync(new RecoverRequest { Destroyed = destroyed }, default));
            // A rolled-back manager that only stops waiting keeps its store, and judges the others' as before.
            if (store.Record?.Token != before && newer.Intersect(NewerManagers(manager, position)).FirstOrDefault() is { } other)
                world.Fail("recover", $"{manager.Name} recovers although it reaches {other.Self.NodeName}, which has newer data");
        });

    public Task<bool> ConvergeAsync(Host manager, ConvergeRequest request) =>
        ChooseAsync(manager, request.Keep ? "converge --keep" : $"converge --take {request.Take}",
            () => manager.Daemon!.Manager!.Convergence.RunAsync(request, "local", default));

    /// <summary>The commands that <c>status</c> prints on any host, without those that give up a host that still has its disk.</summary>
    public List<(Host Host, string Command)> Advice() =>
    [
        .. from host in world.Members
           where !host.Daemon!.IsRemoved
           from remedy in host.Daemon!.Findings.Where(finding => finding.Severity == Severity.Error).Select(finding => finding.Remedy)
               .Append(host.Daemon.Rejection)
           where remedy?.Contains(Run, StringComparison.Ordinal) == true
           let command = remedy[(remedy.IndexOf(Run, StringComparison.Ordinal) + Run.Length)..]
           let words = command.Split(' ')
           where words is not ["node", "rm", ..] || words.All(IsGone)
           where words is not ["recover", ..] || words.All(word => IsGone(word) || IsExpiredWithoutData(word))
           where words is not ["node", "demote", var name] || CannotCatchUp(name, host)
           select (host, command),
    ];

    /// <summary>The running nodes for which a manager's <c>status</c> prints a <c>join</c> command, with that manager.</summary>
    public IEnumerable<(Host Host, string Command)> Invitations() =>
        from manager in world.Managers
        from finding in manager.Daemon!.Findings
        where finding.Remedy?.StartsWith("for those that are running (", StringComparison.Ordinal) == true
        from name in finding.Remedy!.Split('(', ')')[1].Split(", ")
        from host in world.Members
        where host.Name == name
        select (host, $"join {manager.Machine.Host}:{Lan.ApiPort}");

    public Task FollowAsync(Host host, string command)
    {
        Ledger.Repairs.Add(command);
        Ledger.Read(host.Daemon!.Findings.Select(finding => $"{finding.Message}; {finding.Remedy}"));
        return command.Split(' ') switch
        {
            ["recover", .. var rest] => RecoverAsync(host, [.. rest.Skip(1)]),
            ["restore", .. var flags, var file] => RestoreAsAdvisedAsync(host,
                new() { File = file == "BACKUP" ? Backup ?? file : file, Force = true, KeepNewer = flags.Contains("--keep-newer") }),
            // Both choices are printed, and each must lead to one registry without the other.
            ["converge", "--take", var name] when _networks % 2 == 0 => ConvergeAsync(host, new() { Take = name }),
            ["converge", ..] => ConvergeAsync(host, new() { Keep = true }),
            ["node", "rm", "--force", .. var names] => Task.WhenAll(names.Select(name => RemoveNodeAsync(host, name))),
            ["node", "demote", var name] => SetRoleAsync(host, world.Hosts.Find(other => other.Name == name)!, NodeRole.Worker),
            ["join", .., var address] => JoinAsync(host, world.Hosts.Find(other => address.StartsWith($"{other.Machine.Host}:"))!),
            ["attach", .., "--name", var name, "--interface", _] => Task.Run(() => host.StopContainer(name)),
            _ => Task.Run(() => world.Fail("convergence", $"{host.Name} prints a command that nobody knows: {command}")),
        };
    }

    public Task<bool> RemoveNodeAsync(Host manager, string name) =>
        world.CommandAsync(manager, $"node rm --force {name}", () => manager.CallAsync(NodesApi.Remove.For(name).With(("force", "true"))));

    /// <summary>With the token for the role that the manager has for a node of that name.</summary>
    public Task<bool> JoinAsync(Host host, Host manager)
    {
        var known = manager.Daemon?.Registry?.Current.Nodes.Values.FirstOrDefault(node => node.Name == host.Name);
        var role = known?.Role == NodeRole.Manager ? NodeRole.Manager : host.Daemon?.Self.Role ?? NodeRole.Worker;
        return world.CommandAsync(host, $"join {manager.Name} as {role}", () => host.JoinAsync(manager, role));
    }

    private Task<bool> CreateVipAsync(Host manager, int vrid, Host first, Host second)
    {
        var request = new VipCreateRequest
        {
            Name = $"vip{++_vips}",
            Vrid = vrid,
            Interface = "eth0",
            Addresses = [$"192.0.2.{100 + vrid}/24"],
            Priorities = [.. new[] { first, second }.Distinct().Select((host, rank) => $"{host.Name}={150 - (50 * rank)}")],
        };
        return world.CommandAsync(manager, $"floating-vip create {request.Name} {string.Join(' ', request.Priorities)}",
            () => Ledger.WriteAsync(request.Name, async () => Kinds.Vip.Key((await manager.CallAsync(VipsApi.Create, request)).Id)));
    }

    private Task<bool> CheckTokenAsync(Host manager, HashSet<string> revoked) => world.CommandAsync(manager, "token worker", async () =>
    {
        if (revoked.Contains((await manager.CallAsync(TokensApi.Show)).Worker))
            world.Fail("revocation", "a restore has made a rotated worker token valid again, and has not said so");
        if ((await manager.CallAsync(CatalogTokensApi.List)).Find(token => revoked.Contains(token.Id)) is { } returned)
            world.Fail("revocation", $"a restore has made catalog token {returned.Name} valid again, and has not said so");
    });

    /// <summary><c>status</c> prints it as the only repair, so it is no choice, and must not take anything from a node.</summary>
    private Task<bool> RestoreAsAdvisedAsync(Host host, RestoreRequest request) =>
        world.CommandAsync(host, $"restore {request.File}", async () =>
        {
            world.NoteSplit();
            Ledger.Decide();
            Ledger.Read(await host.Daemon!.Manager!.Recovery.RestoreAsync(request, default));
        });

    private Task<bool> ChooseAsync(Host host, string command, Func<Task<StepsReport>> run) => world.CommandAsync(host, command, async () =>
    {
        world.NoteSplit();
        Ledger.Choosing++;
        // The command may have had its effect although it fails, or its daemon is killed.
        using var end = new EndOfChoice(world, host);
        var report = await run();
        Ledger.Read(report);
        end.Chosen = report.Incarnation;
    });

    private List<SimulatedDaemon> NewerManagers(Host asker, RegistryPosition? position) =>
    [
        .. from host in world.Managers
           where host != asker && Lan.IsOpen(asker.Machine, host.Machine, Lan.ApiPort) && host.Daemon!.Manager!.Store.HasData
           where world.Lan.Accepts(asker.Machine.Identity!.Current, host.Machine.Identity!.Current, needsManager: true)
               && world.Lan.Accepts(host.Machine.Identity.Current, asker.Machine.Identity.Current, needsManager: false)
           where position is not null && host.StoredPosition?.IsAfter(position) == true
           select host.Daemon!,
    ];

    /// <summary>Whether a word is not the name of a host that is a member.</summary>
    private bool IsGone(string word) => world.Hosts.Find(host => host.Name == word) is not { } host
        || (host.IsRunning && host.Daemon is null or { IsRemoved: true });

    /// <summary>Such a manager cannot tell the others that it has no data, but its <c>status</c> says so.</summary>
    private bool IsExpiredWithoutData(string name) => world.Managers.Exists(host => host.Name == name
        && !host.Daemon!.Manager!.Store.HasData && host.Machine.Identity!.Current.Certificate.NotAfter < world.Lan.Clock.UtcNow);

    /// <summary>
    /// Whether a member's log contradicts the manager's only after its last change of the registry, or the manager has no majority
    /// without it. The command is printed for any store that stays closed, but any other needs its ports opened, or has to be rebuilt
    /// without a command.
    /// </summary>
    private bool CannotCatchUp(string name, Host manager) =>
        world.Hosts.Find(host => host.Name == name)!.StoredLog is { } own && manager.StoredLog is { } log
        && !log.Continues(own) && (log.Continues(own.LastChange) || (own.Index == log.Index && log.Members.Count % 2 == 0));

    private sealed class EndOfChoice : IDisposable
    {
        private readonly World _world;
        private readonly CancellationTokenRegistration? _killed;
        private bool _isEnded;

        public EndOfChoice(World world, Host host) => (_world, _killed) = (world, host.Daemon?.Life.Ended.Register(End));

        /// <summary>The generation that the command has reported; null: it has not returned.</summary>
        public long? Chosen { get; set; }

        public void Dispose()
        {
            _killed?.Dispose();
            End();
        }

        private void End()
        {
            if (_isEnded)
                return;
            _isEnded = true;
            _world.Ledger.Choosing--;
            _world.Ledger.Decide();
            var discarded = Chosen - 1 ?? _world.Lan.Clock.UtcNow.ToUnixTimeSeconds() + 1;
            _world.Ledger.ChosenUpTo = Math.Max(_world.Ledger.ChosenUpTo, discarded);
        }
    }
}
