using System.Runtime.ExceptionServices;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>Work that mostly waits for answers, each on a thread of its own: the pool would start them one after the other.</summary>
internal static class SideBySide
{
    public static void Run(params IReadOnlyList<Action> actions) => Run(actions, action =>
    {
        action();
        return true;
    });

    /// <param name="atOnce">Threads at one time.</param>
    /// <returns>The results in the order of the items.</returns>
    public static IReadOnlyList<TResult> Run<TItem, TResult>(IReadOnlyList<TItem> items, Func<TItem, TResult> work,
        int atOnce = int.MaxValue)
    {
        var results = new TResult[items.Count];
        ExceptionDispatchInfo? failure = null;
        var last = -1;
        var threads = Enumerable.Range(0, Math.Min(atOnce, items.Count)).Select(_ => new Thread(() =>
        {
            while (Interlocked.Increment(ref last) is var index && index < items.Count)
            {
                try
                {
                    results[index] = work(items[index]);
                }
                catch (Exception e)
                {
                    Interlocked.CompareExchange(ref failure, ExceptionDispatchInfo.Capture(e), null);
                }
            }
        })
        { IsBackground = true }).ToList();
        threads.ForEach(thread => thread.Start());
        threads.ForEach(thread => thread.Join());
        failure?.Throw();
        return results;
    }
}
