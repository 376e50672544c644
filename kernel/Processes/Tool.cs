namespace OverlayNet.Kernel;

/// <summary>
/// A program that OverlayNet runs for its own work. <see cref="Launcher"/> starts no others, and a test checks that the Debian package
/// declares a dependency on each one's package.
/// </summary>
public sealed class Tool
{
    private const string OwnPackage = "overlaynet";
    private static readonly string[] SystemDirectories = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];
    private readonly string[] _names;

    private Tool(string package, params string[] names) => (Package, _names) = (package, names);

    public static Tool Shell { get; } = new("dash", "/bin/sh");
    public static Tool Uname { get; } = new("coreutils", "uname");
    public static Tool Getent { get; } = new("libc-bin", "getent");
    public static Tool Setsid { get; } = new("util-linux", "setsid");
    public static Tool Setpriv { get; } = new("util-linux", "setpriv");
    public static Tool Runuser { get; } = new("util-linux", "runuser");
    public static Tool Ip { get; } = new("iproute2", "ip");
    public static Tool Bridge { get; } = new("iproute2", "bridge");
    public static Tool Ss { get; } = new("iproute2", "ss");
    public static Tool Nft { get; } = new("nftables", "nft");
    public static Tool IptablesLegacyRestore { get; } = new("iptables", "iptables-legacy-restore");
    public static Tool Ip6tablesLegacyRestore { get; } = new("iptables", "ip6tables-legacy-restore");
    public static Tool IptablesNftSave { get; } = new("iptables", "iptables-nft-save");
    public static Tool Ip6tablesNftSave { get; } = new("iptables", "ip6tables-nft-save");
    public static Tool IptablesLegacySave { get; } = new("iptables", "iptables-legacy-save");
    public static Tool Ip6tablesLegacySave { get; } = new("iptables", "ip6tables-legacy-save");
    public static Tool Free { get; } = new("procps", "free");
    public static Tool Journalctl { get; } = new("systemd", "journalctl");
    public static Tool Etcd { get; } = new("etcd-server", "etcd");
    public static Tool Wg { get; } = new("wireguard-tools", "wg");

    /// <summary>Debian 12 installs it as <c>wireguard</c>.</summary>
    public static Tool WireGuardGo { get; } = new("wireguard-go", "wireguard-go", "wireguard");
    public static Tool XdgOpen { get; } = new("xdg-utils", "xdg-open");

    /// <summary>The Debian package that provides it.</summary>
    public string Package { get; }

    public string Name => _names[0];

    public bool IsInstalled => Find() is not null;

    /// <summary>Whether it is one of OverlayNet's own programs.</summary>
    internal bool IsOwn => Package == OwnPackage;

    /// <summary>PATH, then the system's directories. Relative entries are left out: root must not run a file from the current
    /// directory.</summary>
    internal static IEnumerable<string> SearchPath => (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':')
        .Where(Path.IsPathRooted).Union(SystemDirectories);

    /// <param name="path">Absolute path of <c>overlaynet</c> or <c>overlaynetd</c>.</param>
    public static Tool Own(string path) => new(OwnPackage, path);

    /// <summary>Its absolute path.</summary>
    /// <exception cref="IOException">It is not installed; the message names the package.</exception>
    public string Locate() => Find() ?? throw new IOException($"{Name} is not installed; install the package {Package}");

    private string? Find() => _names.SelectMany(name => SearchPath.Select(directory => Path.Combine(directory, name)))
        .FirstOrDefault(IsExecutable);

    // File.Exists is also true for a dangling link.
    private static bool IsExecutable(string path) => File.Exists(path) && Libc.IsExecutable(path);
}
