using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Kernel.Bpf;

/// <summary>
/// The BPF tc filters of the owners of one kind, for hooks without room in TCX. Filters and qdiscs are shared with other programs, so
/// everything is read from the kernel: an instance serves one repair, and lists a hook again only after it has changed that.
/// </summary>
/// <param name="prefix">Starts the owners' filter names. Their order among themselves does not matter.</param>
public sealed class ClsactFilters(NetlinkSocket socket, string prefix)
{
    // Ends the name of every filter on a qdisc that one of the owners added, so that the last one knows to delete the qdisc.
    private const string OnOurQdisc = "+qdisc";

    // Far from the small handles that other programs replace without looking.
    private const uint FirstHandle = 0x4f4e0000;
    private const int InvalidArgument = 22;
    private readonly RouteTrafficControl _tc = new(socket);
    private readonly HashSet<int> _added = [];
    private readonly Dictionary<(int Link, bool Egress), List<TcFilter>> _listed = [];
    private Dictionary<int, string>? _qdiscs;

    private Dictionary<int, string> Qdiscs => _qdiscs ??= _tc.IngressQdiscs();

    /// <summary>Makes the program run at a hook before all filters of other programs, which may accept or redirect a packet.</summary>
    /// <returns>Why that is not possible; null: done.</returns>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public string? Attach(string owner, int link, bool egress, BpfProgram program)
    {
        if (!Qdiscs.TryGetValue(link, out var kind))
        {
            _tc.AddClsact(link);
            Qdiscs[link] = kind = RouteTrafficControl.Clsact;
            _added.Add(link);
        }
        // An ingress qdisc accepts an egress filter, and runs it at ingress.
        if (egress && kind != RouteTrafficControl.Clsact)
            return "the interface has an ingress qdisc, which has no egress hook; replace it with a clsact qdisc";
        try
        {
            return PutFirst(prefix + owner, link, egress, program);
        }
        catch (NetlinkException) when (_added.Contains(link) && IsEmpty(link))
        {
            _tc.DeleteClsact(link);
            Qdiscs.Remove(link);
            throw;
        }
    }

    /// <summary>Deletes the owner's filters on every link, and each qdisc that an owner added and nobody uses any more.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    public void Remove(string owner)
    {
        var name = prefix + owner;
        foreach (var link in Qdiscs.Keys)
        {
            var mine = FiltersOf(link).FindAll(filter => IsNamed(filter, name));
            mine.ForEach(_tc.DeleteBpf);
            if (mine.Any(IsOnOurQdisc) && IsEmpty(link))
                _tc.DeleteClsact(link);
        }
    }

    private string? PutFirst(string name, int link, bool egress, BpfProgram program)
    {
        var hook = (link, egress);
        var all = _listed.GetValueOrDefault(hook) ?? (_listed[hook] = _tc.Filters(link, egress));
        var filters = all.FindAll(filter => filter.Handle != 0);
        var mine = filters.FindAll(filter => IsNamed(filter, name));
        var programId = program.Id;
        string? problem = null;
        var current = mine.Find(filter => filter.ProgramId == programId);
        if (current is null || !filters.TakeWhile(HasPrefix).Contains(current))
        {
            _listed.Remove(hook);
            var ours = _added.Contains(link) || FiltersOf(link).Any(IsOnOurQdisc);
            var handle = FirstHandle;
            while (filters.Any(filter => filter.Handle == handle))
                handle++;
            var added = new TcFilter(link, egress, 1, handle, ours ? name + OnOurQdisc : name);
            try
            {
                _tc.AddBpf(added, program.Fd);
                current = added;
            }
            catch (NetlinkException e) when (e.Errno == InvalidArgument && all.Any(filter => filter.Priority == 1))
            {
                // Behind another classifier the program still sees every packet for which that one has no verdict.
                if (current is null)
                    _tc.AddBpf(added with { Priority = FreePriority(all) }, program.Fd);
                problem = "a non-BPF tc filter has priority 1 and runs before OverlayNet's filter; " +
                    "give that filter a higher priority number";
            }
        }
        // Only now, so that the hook is never without the program.
        foreach (var replaced in mine.Where(filter => filter != current))
        {
            _listed.Remove(hook);
            _tc.DeleteBpf(replaced);
        }
        return problem;
    }

    private static ushort FreePriority(List<TcFilter> filters) =>
        (ushort)Enumerable.Range(2, filters.Count + 1).First(priority => filters.All(filter => filter.Priority != priority));

    private List<TcFilter> FiltersOf(int link) =>
    [
        .. _tc.Filters(link, egress: false, everyChain: true),
        .. Qdiscs[link] == RouteTrafficControl.Clsact ? _tc.Filters(link, egress: true, everyChain: true) : [],
    ];

    private bool IsEmpty(int link) => FiltersOf(link).All(filter => filter.Handle == 0);

    private static bool IsNamed(TcFilter filter, string name) =>
        filter.Name?.StartsWith(name, StringComparison.Ordinal) == true && filter.Name.AsSpan(name.Length) is "" or OnOurQdisc;

    private bool HasPrefix(TcFilter filter) => filter.Name?.StartsWith(prefix, StringComparison.Ordinal) == true;

    private bool IsOnOurQdisc(TcFilter filter) => HasPrefix(filter) && filter.Name!.EndsWith(OnOurQdisc, StringComparison.Ordinal);
}
