namespace OverlayNet.Kernel.Loops;

/// <summary>Background loops and jobs that stop together.</summary>
public sealed class LoopGroup(TimeProvider time) : IAsyncDisposable
{
    // Never disposed: it has no timer, and work that ends late may still ask for its token.
    private readonly CancellationTokenSource _stop = new();
    private readonly List<Task> _running = [];

    public CancellationToken Stopping => _stop.Token;

    public void Start(params IEnumerable<Loop> loops) => Add([.. loops.Select(loop => loop.RunAsync(time, Stopping))]);

    /// <inheritdoc cref="Supervisor.JobAsync"/>
    public void StartJob(string name, string item, Func<CancellationToken, Task> body) =>
        Add([Supervisor.JobAsync(name, item, body, Stopping, time)]);

    /// <summary>Tells all to stop, and waits for them.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        Task all;
        lock (_running)
            all = Task.WhenAll(_running);
        await all;
    }

    private void Add(Task[] tasks)
    {
        lock (_running)
            _running.AddRange(tasks);
    }
}
