namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>The wait for a runtime to report a container's <c>--dns</c>. All queries share one timeout, which the first starts.</summary>
internal sealed class Inspection(TimeProvider time)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(2);
    private readonly TaskCompletionSource _done = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Task? _waiting;

    /// <summary>Nothing more will be learned about the container's name servers.</summary>
    public void Complete() => _done.TrySetResult();

    /// <summary>Also returns at the timeout.</summary>
    public async Task WaitAsync() =>
        await (_waiting ??= _done.Task.WaitAsync(Timeout, time)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
}
