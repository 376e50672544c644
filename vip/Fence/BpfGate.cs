using System.Globalization;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Fence;

/// <summary>
/// The gate in BPF, at both tc hooks of the VIP's interfaces and outside the firewall's ruleset. Its deadline is on the boot-time clock
/// in mapped memory: a step of the wall clock does not move it and a renewal costs no system call. Pinned, so it outlives the process.
/// <see cref="GateDispatcher"/> extends it to local clients and other links.
/// </summary>
/// <remarks>
/// Links run entry programs that only jump into a pinned program array. Writing that array changes the gate on all links without
/// touching them, and removing its pin disables the gate, also where a clsact filter is left behind.
/// </remarks>
public sealed class BpfGate : IFenceGate
{
    /// <summary>Not below the balancer's pins, which are swept when no container uses them.</summary>
    public const string PinRoot = $"{BpfFileSystem.Root}/overlaynet-vip";

    private readonly string _name;
    private readonly string _pins;
    private readonly int[] _directLinks;
    private readonly List<IDisposable> _owned = [];
    private readonly BpfMap _deadlineMap;
    private readonly BpfMappedArray<ulong> _deadline;
    private readonly BpfMap _programs;

    // Not pinned: the kernel empties it when this process ends.
    private readonly BpfMap _whileRunning;
    private readonly GateAttachments _attachments;

    /// <summary>Builds the gate, shut, in the calling thread's network namespace. It takes over one of that name without a gap.</summary>
    /// <param name="tcx">False: attach through clsact even where the kernel has TCX.</param>
    /// <param name="deadline">Builds it open until then instead.</param>
    /// <exception cref="KernelException">The kernel refused: no BPF, no BPF file system, no such interface.</exception>
    public BpfGate(FenceGateConfig config, bool tcx = true, TimeSpan deadline = default)
    {
        (_name, _pins) = (config.Name, $"{PinRoot}/{config.Name}");
        using var route = NetlinkSocket.Open(NetlinkProtocol.Route);
        var links = new RouteLinks(route);
        _directLinks = [.. config.Interfaces.Concat(config.Macvlans).Distinct().Select(name => links.Require(name).Index)];
        try
        {
            _deadlineMap = Own(BpfMap.Create(
                new BpfMapShape(BpfMapType.Array, "on.vip.deadline", sizeof(uint), sizeof(ulong), 1, BpfMapFlags.Mappable)));
            _deadline = Own(new BpfMappedArray<ulong>(_deadlineMap));
            SetDeadline(deadline);
            _whileRunning = Own(ProgramArray("on.vip.running", 1));
            using (var check = Load("on.vip.check", BpfGateProgram.DeadlineCheck(_deadlineMap)))
                _whileRunning.Set(0u, check.Fd);

            BpfFileSystem.CreateDirectory(_pins);
            var adopted = BpfFileSystem.OpenMap(ProgramsPin);
            _programs = Own(adopted ?? ProgramArray("on.vip.programs", GateHook.All.Count));
            Keep(config);
            Entries = GateHook.All.ToDictionary(hook => hook, hook => Entry(hook, adopt: adopted is not null));
            // Last: where this pin exists, the pinned entries lead to it.
            if (adopted is null)
                BpfFileSystem.Pin(_programs, ProgramsPin);

            _attachments = Own(new GateAttachments(config.Name, _pins, Entries, tcx));
            Reattach([.. _directLinks.Select(index => links.Get(index)).OfType<Link>()]);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public string Name => "bpf boot time";

    /// <summary>The link on which the gate is not in force, and why; null: it is on all.</summary>
    public string? Gap { get; private set; }

    internal IReadOnlyDictionary<GateHook, BpfProgram> Entries { get; }

    private string ProgramsPin => $"{_pins}/programs";

    public void SetDeadline(TimeSpan bootTime) =>
        Volatile.Write(ref _deadline[0], bootTime == TimeSpan.MaxValue ? ulong.MaxValue : (ulong)Math.Max(0, bootTime.Ticks) * 100);

    public void Keep(FenceGateConfig config)
    {
        var loaded = new List<(uint Slot, BpfProgram Program)>();
        try
        {
            foreach (var hook in GateHook.All)
                loaded.Add((hook.Slot, Load("on.vip.gate", BpfGateProgram.Build(config, hook, _directLinks, _deadlineMap, _whileRunning))));
            foreach (var (slot, program) in loaded)
                _programs.Set(slot, program.Fd);
        }
        finally
        {
            loaded.ForEach(one => one.Program.Dispose());
        }
    }

    /// <summary>
    /// Attaches the gate again where somebody removed it, and updates <see cref="Gap"/>. May run beside
    /// <see cref="SetDeadline"/> and <see cref="Keep"/>.
    /// </summary>
    public void Reattach(IReadOnlyList<Link> links, ClsactFilters? filters = null) => Gap = _attachments.Reconcile(
        links, link => _directLinks.Contains(link.Index) ? GateHook.IngressOf(link, direct: true) : null, filters);

    public void Remove()
    {
        // The kernel would empty the array only after this process has closed it.
        foreach (var hook in GateHook.All)
            _programs.Remove(hook.Slot);
        Remove(_name);
    }

    /// <summary>Takes away the gate that an earlier process left in the calling thread's network namespace; none is fine.</summary>
    public static void Remove(string name)
    {
        GateAttachments.Remove(name, $"{PinRoot}/{name}");
        BpfFileSystem.RemoveDirectory($"{PinRoot}/{name}");
    }

    public void Dispose() => _owned.ForEach(owned => owned.Dispose());

    private BpfProgram Entry(GateHook hook, bool adopt)
    {
        var pin = string.Create(CultureInfo.InvariantCulture, $"{_pins}/entry-{hook.Slot}");
        if (adopt && BpfFileSystem.OpenProgram(pin) is { } pinned)
            return Own(pinned);
        var entry = Own(Load("on.vip.entry", BpfGateProgram.Entry(_programs, hook)));
        BpfFileSystem.Pin(entry, pin);
        return entry;
    }

    private T Own<T>(T owned) where T : IDisposable
    {
        _owned.Add(owned);
        return owned;
    }

    private static BpfMap ProgramArray(string name, int length) =>
        BpfMap.Create(new BpfMapShape(BpfMapType.ProgramArray, name, sizeof(uint), sizeof(int), length));

    private static BpfProgram Load(string name, BpfInstruction[] code) => BpfProgram.Load(BpfProgramType.SchedulerClassifier, name, code);
}
