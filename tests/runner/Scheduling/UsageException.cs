namespace OverlayNet.TestRunner.Scheduling;

/// <summary>The command line is wrong: exit code 2.</summary>
internal sealed class UsageException(string message, string remedy) : Exception(message)
{
    public string Remedy { get; } = remedy;
}
