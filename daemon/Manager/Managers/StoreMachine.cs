namespace OverlayNet.Daemon.Managers;

/// <summary>
/// The life cycle of a manager's store as a pure function: a state and an input give the next state and what to do.
/// <see cref="ManagerStore"/> carries out each action, and gives its result as the next input.
/// </summary>
internal static class StoreMachine
{
    private static readonly TimeSpan StableAfter = TimeSpan.FromSeconds(20), VerdictTimeout = TimeSpan.FromSeconds(20),
        HangTimeout = TimeSpan.FromSeconds(30);

    public static (StoreState State, StoreAction Action) Step(StoreState state, StoreInput input) => input switch
    {
        StoreInput.Checked(var facts) => Check(Observe(state, facts)),
        StoreInput.Asked(var standing) => Judge(state, standing),
        StoreInput.Joined => (new StoreState(), StoreAction.Open),
        StoreInput.Diverged =>
            (state with { Phase = StorePhase.Diverged, InspectedAt = state.InspectedAt ?? state.Facts.Now }, StoreAction.Wait),
        StoreInput.Intact => Continue(state with { Phase = StorePhase.Troubled, IsIntact = true }),
        StoreInput.NotJoined when state.Phase == StorePhase.Diverged => (state, StoreAction.Wait),
        StoreInput.Working =>
            (state with { Phase = StorePhase.Serving, FailingSince = null, InspectedAt = null, HasExited = false }, StoreAction.Wait),
        StoreInput.Replaced => (new StoreState { Phase = StorePhase.Serving }, StoreAction.Wait),
        StoreInput.NotJoined or StoreInput.Failed => (state with { Phase = StorePhase.Troubled }, StoreAction.Wait),
    };

    private static StoreState Observe(StoreState state, StoreFacts facts)
    {
        var since = facts.IsRunning ? state.RunningSince ?? facts.Now : (TimeSpan?)null;
        var crashes = facts.HasCrashed ? state.Crashes + 1 : facts.Now - since > StableAfter ? 0 : state.Crashes;
        return state with
        {
            Facts = facts,
            RunningSince = since,
            Crashes = crashes,
            FailingSince = state.FailingSince ?? facts.Now,
            HasExited = state.HasExited || !facts.IsRunning,
        };
    }

    private static (StoreState, StoreAction) Check(StoreState state) => state.Facts switch
    {
        { Kind: StoreKind.External } facts => (state, facts.IsOpen ? StoreAction.Wait : StoreAction.Open),
        { OthersServe: true } when state.Phase == StorePhase.Diverged => (state, StoreAction.Join),
        _ when state.Phase == StorePhase.Diverged => Check(state with { Phase = StorePhase.Troubled }),
        { Kind: StoreKind.None } or { IsContradicted: true } => Join(state),
        _ when state.IsSuperseded => Join(state),
        { Kind: StoreKind.Embedded } => (state, StoreAction.Wait),
        { IsDataMissing: false, Generation: > 0 } facts when state.InspectedAt is null && IsPositionUnknown(state) =>
            (state with { InspectedAt = facts.Now }, StoreAction.Inspect),
        _ when state.IsBroken || state.Phase == StorePhase.Troubled => (state, StoreAction.AskOthers),
        { IsOpen: true, HasQuorum: false } => (state, StoreAction.AskOthers),
        _ => Continue(state),
    };

    /// <summary>A member that starts without a majority answers nobody, so only its disk says how far it has come.</summary>
    private static bool IsPositionUnknown(StoreState state) => state.Facts.IsOpen
        ? state is { HasExited: true, Facts: { HasQuorum: false, OthersServe: false } }
        : state.HasExited || state.Phase == StorePhase.Troubled;

    /// <summary>Decides whether the others work without this member, and it cannot return with the data that it has.</summary>
    private static (StoreState, StoreAction) Judge(StoreState state, Standing standing)
    {
        if (standing == Standing.Removed || (state.IsBroken && standing != Standing.Unknown))
            return Join(state);
        var facts = state.Facts;
        var isOutvoted = facts.Generation > 0 && (standing == Standing.Member || facts is { OthersServe: true, OthersCanJudge: true });
        // Every member fails without a majority, and the one that returns may depend on this member.
        if (!isOutvoted)
            return Continue(state with { FailingSince = null });
        // Once it runs, etcd may overwrite data that the majority has lost, or mix it with theirs.
        var isUnchecked = facts is { IsOpen: false, IsRunning: false, OthersCanJudge: true } && !state.IsIntact
            && facts.Now - state.InspectedAt < VerdictTimeout;
        // A member whose log contradicts the majority's can hang, but so does one behind a closed port.
        var hangs = facts.Now - state.FailingSince > HangTimeout && (facts.OthersCanJudge || facts is { IsOpen: false, IsRunning: true });
        return isUnchecked || hangs
            ? (state with { Phase = StorePhase.Joining, FailingSince = null }, StoreAction.JoinIfContradicted)
            : Continue(state);
    }

    private static (StoreState, StoreAction) Join(StoreState state) => (state with { Phase = StorePhase.Joining }, StoreAction.Join);

    private static (StoreState, StoreAction) Continue(StoreState state) =>
        (state, state.Facts is { IsOpen: true, Generation: > 0 } ? StoreAction.Maintain : StoreAction.Open);
}
