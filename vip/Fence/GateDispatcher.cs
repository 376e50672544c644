using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Vip.Fence;

/// <summary>
/// Extends a node's <see cref="BpfGate"/>s to the loopback and the host's other links, since Linux answers for an address on every link.
/// One program on each link looks up a packet's addresses and continues in their gate, so neither the cost of a packet nor the number of
/// attachments grows with the number of VIPs. It is in the kernel only while a gate is, and outlives the process like them.
/// </summary>
/// <remarks>Only <see cref="Keep"/> and <see cref="Gap"/> may be used from other threads.</remarks>
/// <param name="node">The node's short id.</param>
/// <param name="tcx">False: attach through clsact even where the kernel has TCX.</param>
public sealed class GateDispatcher(string node, bool tcx = true) : IDisposable
{
    private const int MaxGates = 4096, MaxAddresses = 16384, NoSpace = 28;
    private readonly List<IDisposable> _owned = [];
    private readonly Lock _addressesLock = new();
    private Maps? _maps;
    private GateAttachments? _attachments;

    /// <param name="Numbers">From a hash of a gate's name to its number.</param>
    /// <param name="Addresses">From an address to the number of its gate.</param>
    /// <param name="Gates">For each number, the gate's entry programs.</param>
    private sealed record Maps(BpfMap Numbers, BpfMap Addresses, BpfMap Gates);

    /// <summary>The link on which the gates are not in force, and why; null: they are on all.</summary>
    public string? Gap { get; private set; }

    internal bool Tcx => tcx;

    private string Name => $"{node}-links";

    private string Pins => $"{BpfGate.PinRoot}/{Name}";

    /// <summary>Attaches to new links and where somebody removed the program, and updates <see cref="Gap"/>.</summary>
    public void Reattach(IReadOnlyList<Link> links, IReadOnlyList<LinkAddress> addresses)
    {
        var addressed = addresses.Where(address => !address.Address.IsIPv6LinkLocal && address.Protocol != VrrpInterface.VirtualProtocol)
            .Select(address => address.Interface).ToHashSet();
        // Ports are covered at their bridge or bond, and macvlans at their parent. The host ends of containers and virtual machines are
        // too many, and other programs configure tc on them.
        Gap = _attachments?.Reconcile(links, link =>
            (link.Flags & LinkFlags.Loopback) != 0 ? GateHook.IngressOf(link, direct: true)
            : addressed.Contains(link.Index)
                || link is { IsUp: true, Master: 0, Kind: not ("veth" or "tun" or "netkit" or "macvlan" or "macvtap" or "ifb" or "dummy") }
                ? GateHook.IngressOf(link, direct: false)
                : null);
    }

    /// <summary>Forgets the gates that were removed. After the last one it leaves the calling thread's network namespace.</summary>
    /// <exception cref="KernelException">The kernel refused.</exception>
    public void Prune()
    {
        var existing = BpfFileSystem.List(BpfGate.PinRoot);
        if (!existing.Contains(Name))
            return;
        var maps = Open();
        var alive = existing.Select(KeyOf).ToHashSet();
        foreach (var (key, number) in maps.Numbers.Entries<ulong, uint>().Where(gate => !alive.Contains(gate.Key)))
        {
            SetAddresses(maps, number, []);
            foreach (var hook in GateHook.All)
                maps.Gates.Remove(SlotOf(number, hook));
            maps.Numbers.Remove(key);
        }
        if (maps.Numbers.Keys<ulong>().Count > 0)
            return;
        Dispose();
        GateAttachments.Remove(Name, Pins);
        BpfFileSystem.RemoveDirectory(Pins);
    }

    /// <summary>Closes the handles; what is in the kernel stays.</summary>
    public void Dispose()
    {
        _owned.ForEach(owned => owned.Dispose());
        _owned.Clear();
        (_maps, _attachments, Gap) = (null, null, null);
    }

    /// <summary>Leads the packets of a gate's addresses to it, in the calling thread's network namespace.</summary>
    /// <exception cref="KernelException">The kernel refused.</exception>
    internal void Add(FenceGateConfig config, BpfGate gate)
    {
        var maps = Open();
        if (!maps.Numbers.TryGet(KeyOf(config.Name), out uint number))
        {
            var taken = maps.Numbers.Entries<ulong, uint>().Select(entry => entry.Value).ToHashSet();
            while (taken.Contains(number))
                number++;
            if (number >= MaxGates)
                throw new KernelException($"add the fencing filter {config.Name} (at most {MaxGates} filters per node)", NoSpace);
            maps.Numbers.Set(KeyOf(config.Name), number);
        }
        foreach (var (hook, entry) in gate.Entries)
            maps.Gates.Set(SlotOf(number, hook), entry.Fd);
        Keep(config);
        if (_attachments is not null)
            return;
        var programs = GateHook.All.ToDictionary(hook => hook, hook => Own(BpfProgram.Load(
            BpfProgramType.SchedulerClassifier, "on.vip.dispatch", GateDispatchProgram.Build(hook, maps.Addresses, maps.Gates))));
        _attachments = Own(new GateAttachments(Name, Pins, programs, tcx));
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        Reattach(new RouteLinks(socket).Dump(), new RouteAddresses(socket).Dump());
    }

    /// <summary>Gives a gate that was added other addresses. A link-local one is another address on every other link.</summary>
    internal void Keep(FenceGateConfig config)
    {
        if (_maps is { } maps && maps.Numbers.TryGet(KeyOf(config.Name), out uint number))
            SetAddresses(maps, number, [.. config.Addresses.Where(address => !address.IsIPv6LinkLocal).Select(GateDispatchProgram.KeyOf)]);
    }

    private void SetAddresses(Maps maps, uint number, HashSet<UInt128> wanted)
    {
        lock (_addressesLock)
        {
            foreach (var address in wanted)
                maps.Addresses.Set(address, number);
            foreach (var (address, _) in maps.Addresses.Entries<UInt128, uint>()
                .Where(entry => entry.Value == number && !wanted.Contains(entry.Key)))
                maps.Addresses.Remove(address);
        }
    }

    private Maps Open() => _maps ??= new Maps(
        OpenMap("numbers", new BpfMapShape(BpfMapType.Hash, "on.vip.numbers", sizeof(ulong), sizeof(uint), MaxGates,
            BpfMapFlags.NoPreallocation)),
        OpenMap("addresses", new BpfMapShape(BpfMapType.Hash, "on.vip.addrs", 16, sizeof(uint), MaxAddresses, BpfMapFlags.NoPreallocation)),
        OpenMap("gates", new BpfMapShape(BpfMapType.ProgramArray, "on.vip.gates", sizeof(uint), sizeof(int),
            MaxGates * GateHook.All.Count)));

    private BpfMap OpenMap(string pin, BpfMapShape shape)
    {
        BpfFileSystem.CreateDirectory(Pins);
        if (BpfFileSystem.OpenMap($"{Pins}/{pin}") is { } adopted)
            return Own(adopted);
        var map = Own(BpfMap.Create(shape));
        BpfFileSystem.Pin(map, $"{Pins}/{pin}");
        return map;
    }

    private T Own<T>(T owned) where T : IDisposable
    {
        _owned.Add(owned);
        return owned;
    }

    private static uint SlotOf(uint number, GateHook hook) => number * (uint)GateHook.All.Count + hook.Slot;

    private static ulong KeyOf(string gate) => BinaryPrimitives.ReadUInt64LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(gate)));
}
