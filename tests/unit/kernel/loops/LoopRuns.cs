using OverlayNet.Kernel.Loops;

namespace OverlayNet.UnitTests.Kernel.Loops;

internal static class LoopRuns
{
    /// <summary>Runs loops until a test's own token ends them.</summary>
    public static Task RunAsync(this IEnumerable<Loop> loops, CancellationToken stop, TimeProvider? time = null) =>
        Task.WhenAll(loops.Select(loop => loop.RunAsync(time ?? TimeProvider.System, stop)));
}
