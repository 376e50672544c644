namespace OverlayNet.Kernel.Loops;

public static class PeriodicTimers
{
    /// <summary>Waits for the next tick.</summary>
    /// <returns>False: cancelled.</returns>
    public static async Task<bool> TickAsync(this PeriodicTimer timer, CancellationToken stop)
    {
        try
        {
            return await timer.WaitForNextTickAsync(stop);
        }
        catch (OperationCanceledException)
        {
            return false;
        }
    }
}
