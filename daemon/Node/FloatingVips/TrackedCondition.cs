using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>One track and its result. The first observation decides; rise, fall and the delays apply to later ones.</summary>
internal sealed class TrackedCondition : IDisposable
{
    private readonly TimeProvider _time;
    private readonly TrackProgram? _program;
    private readonly bool _passesUntilResult;
    private VrrpTrack _state;
    private bool _hasResult, _isIgnored;
    private int _processes;
    private long? _changingSince;

    /// <param name="before">The same condition before an update, whose result is kept; null: none.</param>
    /// <param name="passesUntilResult">It is never pending.</param>
    public TrackedCondition(VipTrack track, TimeProvider time, TrackedCondition? before, bool passesUntilResult)
    {
        (Track, _time, _passesUntilResult) = (track, time, passesUntilResult);
        _program = track.RunsProgram() ? new TrackProgram(track, time) : null;
        // A reversed track is the opposite condition with the opposite weight.
        _state = new VrrpTrack
        {
            Name = Name(null),
            Kind = track.Kind switch
            {
                VipTrackKind.Command => VrrpTrackKind.Script,
                VipTrackKind.Cmdline => VrrpTrackKind.Process,
                _ => (VrrpTrackKind)track.Kind,
            },
            Weight = track.Reverse ? -track.Weight : track.Weight,
            Rise = track.Reverse ? track.Fall : track.Rise,
            Fall = track.Reverse ? track.Rise : track.Fall,
        };
        if (before is not { _hasResult: true })
            return;
        _state = _state with { Up = before._state.Up, Number = before._state.Number, Against = before._state.Against };
        (_hasResult, _processes) = (true, before._processes);
    }

    public VipTrack Track { get; }

    public bool IsPending => _program is not null && !(_hasResult || _isIgnored || _passesUntilResult);

    /// <summary>Null: it does not count, because it is pending or its optional program is missing.</summary>
    public VrrpTrack? Result => IsPending || _isIgnored ? null : _state;

    public void Check(HostView host)
    {
        switch (Track.Kind)
        {
            case VipTrackKind.Interface:
                Observe(host.InterfaceUp(Track.Target));
                break;
            case VipTrackKind.Process:
                ObserveProcesses(host.CountProcesses(Track.Target));
                break;
            case VipTrackKind.Cmdline:
                ObserveProcesses(host.CountCommandLines(CommandSyntax.Split(Track.Target)!, Track.Match));
                break;
            case VipTrackKind.Route:
                Observe(host.HasRoute(IPNetwork.Parse(Track.Target)));
                break;
            case VipTrackKind.File when TrackFile.Read(Track.Target, Track.Default, _time) is { } number:
                Accept(_state.Read(Track is { Reverse: true, Weight: 0 } ? (number == 0 ? 1 : 0) : number));
                break;
            case VipTrackKind.Script or VipTrackKind.Command:
                _program!.Poll(ObserveRun);
                break;
        }
    }

    public void Dispose() => _program?.Dispose();

    private void ObserveRun(bool succeeded, string? startFailure)
    {
        _isIgnored = Track.Optional && startFailure is not null && !_hasResult;
        if (_isIgnored)
            return;
        _state = _state with { Name = Name(startFailure) };
        Observe(succeeded);
    }

    private void ObserveProcesses(int count)
    {
        var passes = count >= (Track.Quorum ?? (Track.QuorumMax == 0 ? 0 : 1)) && count <= (Track.QuorumMax ?? int.MaxValue);
        if (_hasResult && (passes != Track.Reverse) != _state.Up)
        {
            _changingSince ??= _time.GetTimestamp();
            var delayMs = count > _processes ? Track.ForkDelayMs : Track.TerminateDelayMs;
            if (_time.GetElapsedTime(_changingSince.Value).TotalMilliseconds < delayMs)
                return;
        }
        Observe(passes);
        if (_state.Against == 0)
            (_processes, _changingSince) = (count, null);
    }

    private void Observe(bool passes) => Accept(_state.Observe(passes != Track.Reverse));

    private void Accept(VrrpTrack next) => (_state, _hasResult) = (_hasResult ? next : next.Settle(), true);

    private string Name(string? startFailure) =>
        Track.Target + (Track.Reverse ? " (reversed)" : "") + (startFailure is null ? "" : $" ({startFailure})");
}
