using System.Globalization;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Fence;

/// <summary>
/// Keeps the programs of a <see cref="BpfGate"/> or of the <see cref="GateDispatcher"/> attached to links: by pinned TCX links, or by
/// <see cref="ClsactFilters"/> where the kernel refuses those. What a predecessor attached is adopted, because each new TCX link waits
/// for an RCU grace period. Not thread-safe.
/// </summary>
/// <param name="pins">The gate's directory in the BPF file system.</param>
/// <param name="tcx">False: only clsact.</param>
internal sealed class GateAttachments(string gate, string pins, IReadOnlyDictionary<GateHook, BpfProgram> entries, bool tcx) : IDisposable
{
    private const int NoSuchDevice = 19;

    // A failed attempt changes qdiscs itself, and that must not start the next attempt.
    private static readonly TimeSpan RetryAfter = TimeSpan.FromSeconds(2);

    // Link indices are per namespace, pins per machine.
    private readonly ulong _namespace = CurrentNamespace();
    private readonly Dictionary<string, BpfLink> _tcxLinks = [];
    private readonly HashSet<(int Link, bool Egress)> _onClsact = [];
    private readonly Dictionary<(int Link, bool Egress), (string Reason, TimeSpan At)> _failed = [];
    private Dictionary<int, GateHook> _covered = [];
    private bool _adopted;

    /// <summary>Attaches what is missing, in the calling thread's network namespace. A link that had the gate keeps it.</summary>
    /// <param name="ingressOf">The ingress hook of a link; null: nothing needs to be attached there.</param>
    /// <param name="shared">From <see cref="KernelGate.Filters"/>; null: the filters are read for this gate alone.</param>
    /// <returns>Where the gate is not in force, and why; null: it is everywhere.</returns>
    public string? Reconcile(IReadOnlyList<Link> links, Func<Link, GateHook?> ingressOf, ClsactFilters? shared = null)
    {
        using var socket = shared is null ? NetlinkSocket.Open(NetlinkProtocol.Route) : null;
        var filters = shared ?? KernelGate.Filters(socket!);
        var covered = new Dictionary<int, GateHook>();
        string? gap = null;
        foreach (var link in links)
        {
            var wanted = ingressOf(link);
            if (!_covered.TryGetValue(link.Index, out var known) && wanted is null)
                continue;
            var ingress = covered[link.Index] = wanted ?? known;
            foreach (var hook in (ReadOnlySpan<GateHook>)[ingress, ingress with { Egress = true }])
            {
                if (Attach(link.Index, hook, filters) is { } reason)
                    gap ??= $"{link.Name}: {reason}";
            }
        }
        var linksWent = _covered.Keys.Any(link => !covered.ContainsKey(link));
        _covered = covered;
        if (linksWent || !_adopted)
            ForgetOtherLinks();
        _adopted = true;
        return gap;
    }

    /// <summary>Detaches everything that a gate of this name has in the calling thread's network namespace.</summary>
    public static void Remove(string gate, string pins)
    {
        foreach (var pin in LinkPins(pins))
            Detach($"{pins}/{pin}");
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
        KernelGate.Filters(socket).Remove(gate);
    }

    public void Dispose()
    {
        foreach (var link in _tcxLinks.Values)
            link.Dispose();
    }

    private string? Attach(int link, GateHook hook, ClsactFilters filters)
    {
        var key = (link, hook.Egress);
        if (_failed.TryGetValue(key, out var failed) && BootClock.Now < failed.At + RetryAfter)
            return failed.Reason;
        _failed.Remove(key);
        try
        {
            if (tcx && !_onClsact.Contains(key) && TryAttachTcx(link, hook))
                return null;
            _onClsact.Add(key);
            return filters.Attach(gate, link, hook.Egress, entries[hook]);
        }
        catch (KernelException e) when (e.Errno == NoSuchDevice)
        {
            return null;
        }
        catch (KernelException e)
        {
            _failed[key] = (e.Message, BootClock.Now);
            return e.Message;
        }
    }

    /// <returns>False before Linux 6.6, and when the hook has the 64 programs that TCX allows.</returns>
    private bool TryAttachTcx(int index, GateHook hook)
    {
        var (pin, program) = (PinOf(index, hook.Egress), entries[hook]);
        if ((_tcxLinks.GetValueOrDefault(pin) ?? BpfFileSystem.OpenLink($"{pins}/{pin}")) is { } existing)
        {
            _tcxLinks[pin] = existing;
            var info = existing.Describe();
            if (info.InterfaceIndex == index)
            {
                if (info.ProgramId != program.Id)
                    existing.Replace(program);
                return true;
            }
            _tcxLinks.Remove(pin);
            existing.Dispose();
        }
        BpfLink link;
        try
        {
            link = BpfLink.AttachTcx(program, index, hook.Egress ? BpfAttachType.TcxEgress : BpfAttachType.TcxIngress, first: true);
        }
        catch (KernelException e) when (e.Errno != NoSuchDevice)
        {
            return false;
        }
        try
        {
            BpfFileSystem.Pin(link, $"{pins}/{pin}");
        }
        catch
        {
            link.Dispose();
            throw;
        }
        _tcxLinks[pin] = link;
        return true;
    }

    private void ForgetOtherLinks()
    {
        var wanted = _covered.Keys.SelectMany(link => new[] { PinOf(link, egress: false), PinOf(link, egress: true) }).ToHashSet();
        foreach (var pin in LinkPins(pins).Where(pin => !wanted.Contains(pin)))
        {
            Detach($"{pins}/{pin}");
            if (_tcxLinks.Remove(pin, out var link))
                link.Dispose();
        }
        _onClsact.RemoveWhere(key => !_covered.ContainsKey(key.Link));
        foreach (var key in _failed.Keys.Where(key => !_covered.ContainsKey(key.Link)).ToList())
            _failed.Remove(key);
    }

    private string PinOf(int link, bool egress) =>
        string.Create(CultureInfo.InvariantCulture, $"tcx-{_namespace}-{link}-{(egress ? "egress" : "ingress")}");

    // Earlier releases pinned their links as in-INTERFACE and out-INTERFACE.
    private static IEnumerable<string> LinkPins(string pins) =>
        BpfFileSystem.List(pins).Where(pin => pin.Split('-')[0] is "tcx" or "in" or "out");

    private static void Detach(string pin)
    {
        using var link = BpfFileSystem.OpenLink(pin);
        link?.Detach();
        BpfFileSystem.Unpin(pin);
    }

    private static ulong CurrentNamespace()
    {
        using var netns = NetworkNamespace.OpenCurrent();
        return netns.Cookie();
    }
}
