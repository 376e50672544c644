using OverlayNet.Contracts;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>One run of a notify script.</summary>
/// <param name="Name">Of the floating VIP or sync group, for the log.</param>
/// <param name="Command">With all arguments, in <see cref="CommandSyntax"/>.</param>
internal sealed record NotifyScriptCall(string Name, string State, string Command, string? User, bool Secure);

/// <summary>Runs the operator's programs in the background. Both methods are cheap and thread-safe.</summary>
internal interface IVipNotifier
{
    /// <summary>Runs a floating VIP's <c>--notify</c> programs.</summary>
    void Tell(FloatingVip vip, string state, int priority, string epoch);

    /// <summary>Runs the notify scripts for one state change of a set of floating VIPs.</summary>
    void Run(string set, IReadOnlyList<NotifyScriptCall> calls);
}
