namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Runs work one run at a time. All requests that arrive during a run share the next run.</summary>
internal sealed class SerialJob(Func<Task> work)
{
    private readonly Lock _gate = new();
    private Task _last = Task.CompletedTask;
    private Task? _queued;

    /// <returns>A run that begins after this call.</returns>
    public Task RunAsync()
    {
        lock (_gate)
            return _queued ??= _last = RunAfterAsync(_last);
    }

    private async Task RunAfterAsync(Task previous)
    {
        await previous.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        lock (_gate)
            _queued = null;
        await work();
    }
}
