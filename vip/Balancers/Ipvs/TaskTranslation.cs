using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Balancers.Ipvs;

/// <summary>
/// Keeps the translation in one task's namespace. What is no longer wanted stays for a while: directors on other nodes
/// learn of it later than we do, and their draining flows need it.
/// </summary>
internal sealed class TaskTranslation
{
    private readonly Dictionary<NfElement, DateTimeOffset> _lingering = [];
    private HashSet<NfElement> _applied = [];
    private TimeSpan _linger = TimeSpan.FromSeconds(30);
    private uint _generation;
    private bool _hasOlderConnections;

    /// <summary>Nothing of ours is in the namespace, and nothing is wanted there.</summary>
    internal bool Idle { get; private set; }

    /// <summary>Something that is no longer wanted waits for its time to go.</summary>
    internal bool Lingers => _lingering.Count > 0;

    internal void Reconcile(VipNetwork network, VipTask task, Findings findings)
    {
        var wanted = TaskTable.Elements(network, task);
        if (wanted.Count == 0 && Idle)
            return;
        foreach (var service in network.Services.Where(service => service.RealServers.Any(server => server.EndpointId == task.EndpointId)))
            _linger = TimeSpan.FromSeconds(Math.Max(_linger.TotalSeconds, service.DrainSeconds));
        using var netns = NetworkNamespace.Open(task.NetnsPath);
        using var nft = NfTables.Open(netns);
        var layout = TaskTable.Layout(network.Vni, task);
        // The rule set is as we left it, and we want what we wanted then.
        if (_generation != 0 && _applied.SetEquals(wanted)
            && _lingering.Count == 0 && !_hasOlderConnections && nft.Generation() == _generation && OwnedTable.Exists(nft, layout.Table))
            return;
        if (wanted.Count == 0 && !OwnedTable.Exists(nft, layout.Table))
        {
            Idle = findings.Write;
            return;
        }
        HashSet<NfElement> keep = [], older = [];
        var (added, deleted, made) = layout.Reconcile(nft, there =>
        {
            keep = [.. wanted];
            older = OlderConnections(netns, task, wanted, there);
            foreach (var element in (there ?? _applied).Except(wanted).Where(TaskTable.IsTranslation))
            {
                // The same port of the VIP with another target, or after its time: out.
                if (!wanted.Any(other => other.Set == element.Set && other.Key == element.Key)
                    && findings.Now < Deadline(element, findings))
                    keep.Add(element);
            }
            return [.. keep, .. older];
        }, findings.Write);
        foreach (var element in keep.Except(wanted))
            findings.Due(Deadline(element, findings));
        foreach (var element in added)
            findings.Changed(network, task.NetnsPath, $"NAT entry for {TaskTable.Describe(element)} added", _applied.Contains(element));
        foreach (var element in deleted)
            findings.Changed(network, task.NetnsPath, $"NAT entry for {TaskTable.Describe(element)} removed");
        if (!findings.Write)
            return;
        _hasOlderConnections = older.Count > 0;
        foreach (var element in _lingering.Keys.Where(element => !keep.Contains(element) || wanted.Contains(element)).ToList())
            _lingering.Remove(element);
        if (keep.Count == 0)
        {
            (_applied, _generation, Idle) = ([], 0, false);
            if (!TranslatedConnections.TryRelease(netns, network.Subnet4, network.Subnet6))
                return;
            OwnedTable.Remove(nft, layout.Table);
            Idle = true;
            return;
        }
        if (wanted.Count > 0 && (made || _applied.Count == 0))
            UntrackedConnections.Track(netns, network, task.Address4, task.Address6);
        Idle = false;
        _applied = [.. wanted];
        // A commit of somebody else in between only makes us look again next time.
        _generation = made || added.Count + deleted.Count > 0 ? nft.Generation() : _generation;
        if (task.Address4 is not null && wanted.Count > 0)
            AcceptOwnSource(netns, network, task, findings);
    }

    /// <summary>Takes our table out of a namespace that is not a task's of this network any more.</summary>
    internal static void Remove(VipNetwork network, VipTask task)
    {
        using var netns = NetworkNamespace.Open(task.NetnsPath);
        using var nft = NfTables.Open(netns);
        OwnedTable.Remove(nft, TaskTable.Table(network.Vni));
    }

    /// <summary>They can appear only when a VIP does. Afterwards, those that have ended are dropped.</summary>
    private static HashSet<NfElement> OlderConnections(NetworkNamespace netns, VipTask task, List<NfElement> wanted,
        HashSet<NfElement>? there)
    {
        var isNew = wanted.Exists(element => there?.Contains(element) != true);
        if (!isNew && there?.Any(TaskTable.IsOlderConnection) != true)
            return [];
        using var conntrack = Conntrack.Open(netns);
        return [.. TaskTable.OlderConnections(conntrack.List(), task, wanted).Where(element => isNew || there!.Contains(element))];
    }

    private DateTimeOffset Deadline(NfElement element, Findings findings)
    {
        if (_lingering.TryGetValue(element, out var deadline))
            return deadline;
        deadline = findings.Now + _linger;
        if (findings.Write)
            _lingering[element] = deadline;
        return deadline;
    }

    /// <summary>A task chosen for its own connection gets a packet with its own source address, which IPv4 drops unless told
    /// otherwise.</summary>
    private static void AcceptOwnSource(NetworkNamespace netns, VipNetwork network, VipTask task, Findings findings)
    {
        var name = $"net/ipv4/conf/{task.Interface}/accept_local";
        if (netns.Run(() => Sysctl.Read(name) is "0" && Sysctl.Write(name, "1")))
            findings.Changed(network, task.NetnsPath, $"sysctl {name} = 1");
    }
}
