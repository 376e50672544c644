using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Security;
using OverlayNet.Simulation.Daemons;

namespace OverlayNet.Simulation.Histories;

/// <summary>What can happen to the hosts, and its end.</summary>
internal sealed class Faults(World world)
{
    public void Boot(Host host) => _ = world.CommandAsync(host, "start", host.BootAsync);

    public void PowerOff(Host host) => Happen($"{host.Name} loses power", host.PowerOff);

    public void KillDaemon(Host host) => Happen($"the daemon of {host.Name} is killed", host.KillDaemon);

    public void FillDisk(Host host) => Happen($"the disk of {host.Name} is full", () => host.Disk.IsFull = true);

    public void Reboot(Host host)
    {
        PowerOff(host);
        Boot(host);
    }

    public void ClosePorts(Host host, params int[] ports) => Happen($"{host.Name} drops ports {string.Join(' ', ports)}", () =>
    {
        host.Machine.ClosedPorts = ports;
        world.Lan.Raft.Settle();
    });

    public void SlowLink(Host host) => Happen($"{host.Name} has a slow link", () => host.Machine.Latency = TimeSpan.FromSeconds(1));

    public void Election() => Happen("etcd holds an election", world.Lan.Raft.Reelect);

    public void Heal() => Happen("all faults end", () => world.Hosts.ForEach(host =>
    {
        (host.Machine.ClosedPorts, host.Machine.Latency, host.Disk.IsFull) = ([], TimeSpan.Zero, false);
        if (!host.IsRunning)
            Boot(host);
    }));

    public void SnapshotDisks() => Happen("all disks get a snapshot", () => world.Hosts.ForEach(host =>
    {
        host.Disk.CachedCopy = host.Daemon?.Follower.Saved ?? host.Disk.CachedCopy;
        host.Disk.TakeSnapshot();
    }));

    public void RollBack(params List<Host> hosts)
    {
        world.Note($"{string.Join(", ", hosts.Select(host => host.Name))} go back to their snapshots");
        hosts.ForEach(host => host.PowerOff());
        hosts.ForEach(host => host.Disk.RollBack());
        world.NoteSplit();
        // No node's copy has the tokens, so only another manager could show that a rotation was lost.
        world.Ledger.Revoked.Clear();
        world.Ledger.Decide();
        hosts.ForEach(Boot);
    }

    /// <param name="isDamaged">False: its files are gone.</param>
    public void LoseStore(Host host, bool isDamaged = false)
    {
        Happen($"the store of {host.Name} is {(isDamaged ? "damaged" : "deleted")}", host.PowerOff);
        world.Ledger.Decide();
        host.Disk.IsFull = false;
        foreach (var (key, data) in host.Disk.Stores.ToList())
            host.Disk.Stores[key] = data with { IsDamaged = true };
        if (!isDamaged)
        {
            Array.ForEach(Directory.GetDirectories(host.Disk.State, "etcd-*"), directory => Directory.Delete(directory, recursive: true));
            File.Delete(Path.Combine(host.Disk.State, StoreFiles.DatabaseFile));
        }
        Boot(host);
    }

    public void Destroy(Host host)
    {
        Happen($"{host.Name} gets an empty disk", host.PowerOff);
        world.Ledger.Decide();
        host.Disk.Wipe();
        Boot(host);
    }

    public void Expire()
    {
        Happen("all hosts are off until their certificates have expired", () => world.Hosts.ForEach(host => host.PowerOff()));
        world.Lan.Clock.Skip(CertificateAuthority.NodeLife * 1.1);
        Heal();
    }

    private void Happen(string what, Action make)
    {
        world.Note(what);
        make();
    }
}
