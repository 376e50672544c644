namespace OverlayNet.TestHarness.Runtimes;

/// <summary>Compose v2 or later. Debian 12's docker-compose is v1, which does not know <c>!reset</c>.</summary>
public static class ComposeProgram
{
    /// <param name="socket">Docker's socket. <c>config</c> does not use it.</param>
    public static CommandResult Run(string directory, string socket, params IEnumerable<string> arguments) =>
        Commands.Run("env", ["-C", directory, $"DOCKER_HOST=unix://{socket}", Programs.Compose, .. arguments]);
}
