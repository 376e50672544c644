using OverlayNet.Contracts;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Registry;

internal enum SessionVerdict
{
    /// <summary>The daemon has the node's session.</summary>
    Current,

    /// <summary>It gets it: the one that had it has ended.</summary>
    Next,

    /// <summary>Another had it, and may live: asked again, it will be known.</summary>
    Undecided,

    /// <summary>Another has it and lives: the daemon works on a copy of that one's state directory.</summary>
    Copy,
}

/// <summary>
/// Which daemon speaks for a node when several say that they are it. Pure. There are no fingerprints: a disk may move to another machine,
/// and a machine may change its address. What counts is who lives.
/// </summary>
/// <param name="NodeTimeout">Silence after which a node counts as left alone by its daemon.</param>
internal readonly record struct SessionRules(TimeSpan NodeTimeout)
{
    /// <summary>Three heartbeats.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    /// <param name="known">Who had the node's session last; null: only daemons that do not say.</param>
    /// <param name="said">Who asks for it.</param>
    /// <param name="atHome">It can be reached at the node's address.</param>
    /// <param name="silence">Since the one that had it was heard.</param>
    /// <param name="asking">Since this one asked first.</param>
    public SessionVerdict Judge(NodeSession? known, NodeSession said, bool atHome, TimeSpan silence, TimeSpan asking)
    {
        if (known?.Id == said.Id)
            return SessionVerdict.Current;
        // It stays one until a person says otherwise: else it would take the place of a machine that is only being restarted.
        if (said.Copy)
            return SessionVerdict.Copy;
        // A daemon locks its state directory: one that started there later has seen the end of the one before, killed a moment ago or not.
        if (known is null || (known.Place == said.Place && said.StartedMs >= known.StartedMs))
            return SessionVerdict.Next;
        // The number after the one it knows may be its own: it was killed before it could write it down.
        var isBehind = said.Number < known.Number - 1;
        var isUsual = atHome && (!isBehind || DirectoryIdentity.IsSameBoot(known.Place, said.Place));
        if (silence >= (isUsual ? Timeout : NodeTimeout))
            return SessionVerdict.Next;
        // A heartbeat may have been under way when its sender ended.
        return asking - silence > Timeout ? SessionVerdict.Copy : SessionVerdict.Undecided;
    }
}
