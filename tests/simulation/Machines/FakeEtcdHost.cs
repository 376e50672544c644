using System.Security.Cryptography;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Simulation.Etcd;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Machines;

/// <summary>Starts and stops a machine's etcd. Both take time, so that a crash can fall between a manager's steps.</summary>
internal sealed class FakeEtcdHost(Lan lan, Machine machine, ProcessLife life) : IEtcdHost
{
    public bool IsRunning => machine.Etcd is { ExitReason: null };

    public string ExitReason => machine.Etcd?.ExitReason ?? "";

    public string Trust => machine.EtcdIdentity?.TrustHash ?? "";

    public bool HasAddress => true;

    public Task<Version?> VersionAsync() => Task.FromResult<Version?>(FakeEtcdChannel.Release);

    public Task<Version?> RequireAsync() => VersionAsync();

    public Task PreflightAsync(CancellationToken cancel) => Task.CompletedTask;

    public async Task StartAsync(StoreRecord record)
    {
        await life.Alive;
        if (IsRunning && machine.EtcdDirectory == record.DataDirectory)
            return;
        await StopAsync();
        await Task.Delay(VirtualClock.Tick, life);
        var (disk, name) = (machine.Disk, machine.Identity!.Current.Membership.NodeId);
        var log = Path.Combine(disk.State, record.DataDirectory, "member", "wal");
        var data = Directory.Exists(log) ? disk.Stores.GetValueOrDefault(record.DataDirectory) : Bootstrap(record, name);
        (machine.EtcdDirectory, machine.EtcdIdentity) = (record.DataDirectory, machine.Identity.Current);
        machine.Etcd = new FakeMember(machine.Host, name, data ?? new(0, 0, LogEntry.Empty), next =>
            disk.Stores[record.DataDirectory] = next)
        {
            IsDiskFull = () => disk.IsFull,
        };
        if (data is not { IsDamaged: false } || disk.IsFull)
        {
            machine.Etcd.Exit(disk.IsFull ? "no space left on device" : data is null ? "discovery failed" : "walpb: crc mismatch");
            return;
        }
        File.WriteAllText(Path.Combine(Directory.CreateDirectory(log).FullName, "0.wal"), "");
        machine.Etcd.Data = data;
        lan.Raft.Start(machine.Etcd);
    }

    public async Task StopAsync()
    {
        await life.Alive;
        if (!IsRunning)
            return;
        machine.Etcd!.Exit("stopped");
        lan.Raft.Settle();
        await Task.Delay(VirtualClock.Tick, life);
    }

    public void Maintain(StoreRecord record)
    {
        // There is no log to rotate.
    }

    public async Task<BackupFile> ReadAsync(StoreRecord record, CancellationToken cancel)
    {
        await Task.Delay(VirtualClock.Tick, life, cancel);
        if (machine.Disk.IsFull)
            throw new IOException("No space left on device");
        if (machine.Disk.Stores.GetValueOrDefault(record.DataDirectory) is not { IsDamaged: false } data)
            throw new RegistryStoreException("etcd does not start on this manager's data, which is damaged");
        var alone = data with { Log = data.Log.WithMembers(data.Term, [new() { ID = data.MemberId }]) };
        await using var store = await EtcdStore.OpenAsync(FakeDatabases.Alone(alone, _ => { }, life), cancel: cancel)
            ?? throw new RegistryStoreException("this manager's etcd data contains no cluster state");
        var all = await store.RangeAsync("", cancel: cancel);
        return BackupFile.Of(store.Identity, all, machine.Name, confirmed: false, life.GetUtcNow());
    }

    public IEtcdChannel Connect(Uri member) =>
        new FakeEtcdChannel(lan.Raft, member.Host, () => lan.ReachesEtcd(machine, lan.At(member.Host), member.Port), () =>
            life.Alive, life);

    /// <returns>Null: no member of the existing cluster expects this one.</returns>
    private MemberData? Bootstrap(StoreRecord record, string name)
    {
        var peerUrl = $"https://{machine.Host}:{Lan.EtcdPeerPort}";
        if (record.InitialState == "new")
            return FakeRaft.NewCluster(BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(8)), name, peerUrl);
        return (from entry in record.InitialCluster.Split(',')
                let host = new Uri(entry.Split('=')[1]).Host
                let peer = lan.Raft.At(host)
                where peer is { IsReady: true } && lan.ReachesEtcd(machine, lan.At(host), Lan.EtcdPeerPort)
                from member in peer.Log.Members
                where member.PeerURLs.Contains(peerUrl) && member.ClientURLs.Count == 0
                select new MemberData(peer.Data.ClusterId, member.ID, LogEntry.Empty)).FirstOrDefault();
    }
}
