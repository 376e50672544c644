namespace OverlayNet.TestHarness;

/// <summary>Where things are in the source tree.</summary>
public static class Tree
{
    /// <summary>The PATH that systemd gives to services.</summary>
    public const string SystemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

    public static string Root { get; } = FindRoot();

    /// <summary>The programs under test: those of OVERLAYNET_OUT, else the ones built along with the tests.</summary>
    public static string Out { get; } = Environment.GetEnvironmentVariable("OVERLAYNET_OUT") is { Length: > 0 } path
        ? path
        : AppContext.BaseDirectory;

    public static string ClusterScript { get; } = Path.Combine(Root, "tools", "lib", "cluster.sh");

    public static string Library(string name) => Path.Combine(Root, "tools", "lib", name);

    private static string FindRoot()
    {
        for (var directory = new DirectoryInfo(AppContext.BaseDirectory); directory is not null; directory = directory.Parent)
        {
            if (File.Exists(Path.Combine(directory.FullName, "OverlayNet.sln")))
                return directory.FullName;
        }
        throw new InvalidOperationException($"no OverlayNet.sln above {AppContext.BaseDirectory}");
    }
}
