namespace OverlayNet.Kernel;

/// <summary>A Linux distribution, for remedies that name its package manager and packages.</summary>
/// <param name="osRelease">The lines of os-release(5).</param>
public sealed class Distribution(IReadOnlyList<string> osRelease)
{
    private static readonly string[] Files = ["/etc/os-release", "/usr/lib/os-release"];

    private static readonly (string Debian, string Fedora, string Suse)[] Renamed =
    [
        ("etcd-server", "etcd", "etcd"), ("libpcap0.8", "libpcap", "libpcap1"), ("libssl3", "openssl-libs", "libopenssl3"),
        ("iproute2", "iproute", "iproute2"),
    ];

    public static Distribution OfThisHost() => new(Files.FirstOrDefault(File.Exists) is { } file ? File.ReadAllLines(file) : []);

    public string? Id => Field("ID");

    public string Name => Field("PRETTY_NAME") ?? "this distribution";

    /// <summary>For a derivative of Ubuntu, the code name of the Ubuntu release that it is based on.</summary>
    public string? Codename => Field("UBUNTU_CODENAME") ?? Field("VERSION_CODENAME");

    /// <summary>Whether this is the distribution with that ID, or is derived from it.</summary>
    public bool IsLike(string id) => Id == id || Field("ID_LIKE")?.Split(' ').Contains(id) == true;

    /// <param name="package">The package's name in Debian.</param>
    /// <returns>Null: the package manager is unknown.</returns>
    public string? InstallCommand(string package)
    {
        var (_, fedora, suse) = Renamed.Where(names => names.Debian == package).FirstOrDefault((package, package, package));
        return IsLike("debian") || IsLike("ubuntu") ? $"apt-get install {package}"
            : IsLike("fedora") || IsLike("rhel") ? $"dnf install {fedora}"
            : IsLike("suse") ? $"zypper install {suse}"
            : null;
    }

    private string? Field(string key) =>
        osRelease.LastOrDefault(line => line.StartsWith($"{key}=", StringComparison.Ordinal))?[(key.Length + 1)..].Trim('"', '\'', ' ');
}
