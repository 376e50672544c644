namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Marks the current asynchronous flow as a request of a peered cluster. It is ambient, not a parameter, so that no route or registry
/// operation can forget to pass it on.
/// </summary>
internal static class PeerRequestScope
{
    private static readonly AsyncLocal<string?> Current = new();

    /// <summary>The peer's name; null: the work is this cluster's own.</summary>
    public static string? Peer => Current.Value;

    /// <summary>Runs <paramref name="work"/>, and everything that it starts, on behalf of a peer.</summary>
    public static async Task RunAsync(string peer, Func<Task> work)
    {
        // An async method restores its caller's value when it returns.
        Current.Value = peer;
        await work();
    }
}
