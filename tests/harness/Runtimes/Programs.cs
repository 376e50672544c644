namespace OverlayNet.TestHarness.Runtimes;

/// <summary>Programs of the system that the tests judge with.</summary>
public static class Programs
{
    private static readonly string[] Directories = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

    /// <summary>Docker Compose 2 or later, which Debian 12 does not have.</summary>
    public static string Compose =>
        (Environment.GetEnvironmentVariable("OVERLAYNET_COMPOSE") ?? "/var/cache/overlaynet-test/compose/bin/docker-compose") is var path
            && File.Exists(path)
            ? path
            : throw new InvalidOperationException($"{path} is missing: run 'tools/install-packages test', or set OVERLAYNET_COMPOSE");

    /// <summary>The program's path.</summary>
    /// <exception cref="InvalidOperationException">It is not installed; says which package has it.</exception>
    public static string Require(string program, string package) =>
        Directories.Select(directory => Path.Combine(directory, program)).FirstOrDefault(File.Exists)
        ?? throw Missing(program, package);

    /// <summary>A program at the place its package puts it, whatever else has its name.</summary>
    /// <inheritdoc cref="Require"/>
    public static string RequireAt(string path, string package) => File.Exists(path) ? path : throw Missing(path, package);

    private static InvalidOperationException Missing(string program, string package) =>
        new($"{program} is missing: apt-get install --no-install-recommends {package} (or tools/install-packages test)");
}
