using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>
/// Turns what happens to one set of floating VIPs into calls of their notify programs and notify scripts. The programs get every
/// transition; the scripts get keepalived's states, each once. Thread-safe and cheap.
/// </summary>
internal sealed class VipStateReporter(IVipNotifier notifier)
{
    private readonly Lock _lock = new();

    // The scripts of these floating VIPs know the reported state, and with the empty id those of the sync group.
    private readonly HashSet<string> _told = [];
    private VipNotifyState? _reported;
    private IReadOnlyList<FloatingVip>? _refused;
    private int _priority;
    private bool _holds, _hasFault, _isUnfenced, _isStopping;

    /// <summary>The virtual router or the fence has entered a state.</summary>
    public void Entered(IReadOnlyList<FloatingVip> vips, string state, int priority, string epoch)
    {
        foreach (var vip in vips)
            notifier.Tell(vip, state, priority, epoch);
        lock (_lock)
        {
            _isUnfenced = state == "unfenced";
            if (state is not ("unfenced" or "candidate"))
                Follow(vips, state);
        }
    }

    /// <summary>The node has been the master all along, and the previous process has told the scripts so.</summary>
    public void Resumed(IReadOnlyList<FloatingVip> vips)
    {
        lock (_lock)
        {
            _reported = VipNotifyState.Master;
            _told.UnionWith(vips.Select(vip => vip.Id).Append(""));
        }
    }

    /// <summary>The virtual router below a fence has entered a state. While the fence is off, that router decides who holds.</summary>
    public void RouterEntered(IReadOnlyList<FloatingVip> vips, string state)
    {
        lock (_lock)
        {
            if (_isUnfenced)
                Follow(vips, state);
        }
    }

    /// <summary>The tracks were evaluated; called before the routers are told of the result.</summary>
    /// <param name="isUnfit">Something else disqualifies the node, such as a drain.</param>
    /// <param name="isResuming">The node held the floating VIP before a restart of the daemon, and is about to hold it again.</param>
    public void Observed(IReadOnlyList<FloatingVip> vips, TrackSummary tracks, bool isUnfit, bool isResuming)
    {
        lock (_lock)
        {
            (_priority, _hasFault, _refused) = (tracks.Priority, tracks.HasFault || isUnfit, null);
            // A holder reports its fault when it has given up the addresses.
            if (_hasFault && !_holds)
                Report(vips, VipNotifyState.Fault);
            else if (!_hasFault && !tracks.MayHaveFault && (_reported is VipNotifyState.Fault || (_reported is null && !isResuming)))
                Report(vips, VipNotifyState.Backup);
            // For a new member of the sync group.
            else if (_reported is { } state && !tracks.MayHaveFault)
                Report(vips, state);
        }
    }

    /// <summary>The set has ended, and starts again with other members or interfaces. Only members that are gone get STOP.</summary>
    public void Restarted(IReadOnlyList<FloatingVip> vips, IReadOnlyList<FloatingVip> next)
    {
        lock (_lock)
        {
            if (_reported == VipNotifyState.Master)
                Report(vips, VipNotifyState.Backup);
            (_holds, _isUnfenced) = (false, false);
            var gone = vips.ExceptBy(next.Select(vip => vip.Id), vip => vip.Id).ToList();
            Run(gone, VipNotifyState.Stop, [.. gone.Select(vip => vip.Id)]);
        }
    }

    /// <summary>The set cannot start on this node, for example because its interface is missing.</summary>
    public void Refused(IReadOnlyList<FloatingVip> vips, int priority)
    {
        lock (_lock)
        {
            (_priority, _hasFault, _refused) = (priority, true, vips);
            Report(vips, VipNotifyState.Fault);
        }
    }

    /// <summary>Like <see cref="Stopped"/>, for a set that has no instance to call it.</summary>
    public void StopIfRefused()
    {
        lock (_lock)
        {
            if (_refused is { } vips)
                Stopped(vips);
        }
    }

    /// <summary>The release of the addresses that follows is part of a stop, for which scripts get only STOP.</summary>
    public void Stopping()
    {
        lock (_lock)
            _isStopping = true;
    }

    /// <summary>The set no longer runs on this node: the daemon stops, the VIP was removed, or the node left it.</summary>
    public void Stopped(IReadOnlyList<FloatingVip> vips)
    {
        lock (_lock)
        {
            Report(vips, VipNotifyState.Stop);
            (_reported, _holds, _refused, _isStopping) = (null, false, null, false);
        }
    }

    private void Follow(IReadOnlyList<FloatingVip> vips, string state)
    {
        _holds = state is "active" or "holder";
        if (_isStopping)
            return;
        if (_holds)
            Report(vips, VipNotifyState.Master);
        else if (_hasFault)
            Report(vips, VipNotifyState.Fault);
        // A router also initializes when it stops, and before a fault is observed.
        else if (state != "initialize")
            Report(vips, VipNotifyState.Backup);
    }

    private void Report(IReadOnlyList<FloatingVip> vips, VipNotifyState state)
    {
        if (_reported != state)
            _told.Clear();
        _reported = state;
        Run(vips, state, [.. vips.Select(vip => vip.Id).Append("").Where(_told.Add)]);
    }

    private void Run(IReadOnlyList<FloatingVip> vips, VipNotifyState state, List<string> owners)
    {
        var calls = vips
            .SelectMany(vip => (vip.NotifyScripts ?? []).Where(script => (script.State ?? state) == state).Select(script => (vip, script)))
            .Select(due => (Owner: due.script.Group ? "" : due.vip.Id, due.vip, due.script)).Where(due => owners.Contains(due.Owner))
            .Select(due => (due.Owner, Call: CallOf(due.vip, due.script, state))).Distinct().Select(due => due.Call).ToList();
        if (calls.Count > 0)
            notifier.Run(vips[0].LeaseSet, calls);
    }

    private NotifyScriptCall CallOf(FloatingVip vip, VipNotifyScript script, VipNotifyState state)
    {
        var word = state.ToString().ToUpperInvariant();
        var (kind, name, priority) = script.Group ? ("GROUP", vip.SyncGroup!, 0) : ("INSTANCE", vip.Name, _priority);
        string[] appended = script.State is null ? [kind, script.Name ?? name, word, priority.ToString(CultureInfo.InvariantCulture)] : [];
        return new NotifyScriptCall(name, word, CommandSyntax.Join([.. CommandSyntax.Split(script.Command)!, .. appended]),
            script.User ?? vip.ScriptUser, script.Secure);
    }
}
