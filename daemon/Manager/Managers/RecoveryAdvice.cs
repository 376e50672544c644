namespace OverlayNet.Daemon.Managers;

/// <summary>The caution before <c>recover</c>: a manager that is cut off sees the same as the last one that is left.</summary>
internal static class RecoveryAdvice
{
    /// <summary>For a caller that does not know which managers are missing.</summary>
    public static string WithoutMajority { get; } =
        $"{CheckFirst("that 'overlaynet node ls --managers' lists as unreachable")}, see 'overlaynet recover --help'";

    public static string CheckFirst(string managers) =>
        $"check the managers {managers} on their own hosts, because they may be running without this one; " +
        "only if they or their data are lost for good";
}
