namespace OverlayNet.ClusterTests.Dns;

/// <summary>
/// systemd-resolved without systemd and its bus: it gets a /run of its own, where it reads its configuration, and a user to become. Its
/// package is only unpacked, because installing it would take over /etc/resolv.conf.
/// </summary>
internal static class SystemdResolved
{
    private const string Program = "/var/cache/overlaynet-test/systemd-resolved/lib/systemd/systemd-resolved";

    /// <summary>Writes its files into the directory.</summary>
    /// <returns>The arguments of <c>unshare</c> that start it.</returns>
    public static string[] Arguments(string directory, string configuration)
    {
        if (!File.Exists(Program))
            throw new InvalidOperationException("systemd-resolved is missing; unpack it with: tools/install-packages test");
        File.WriteAllText(Path.Combine(directory, "resolved.conf"), configuration);
        File.WriteAllText(Path.Combine(directory, "passwd"),
            File.ReadAllText("/etc/passwd") + "systemd-resolve:x:64999:64999::/:/usr/sbin/nologin\n");
        File.WriteAllText(Path.Combine(directory, "group"), File.ReadAllText("/etc/group") + "systemd-resolve:x:64999:\n");
        var script =
            $"""
            set -e
            mount --bind {directory}/passwd /etc/passwd
            mount --bind {directory}/group /etc/group
            mount --bind /dev/null /etc/resolv.conf
            exec 3<{directory}/resolved.conf
            mount -t tmpfs none /run
            mkdir -p /run/systemd/resolved.conf.d
            cat <&3 >/run/systemd/resolved.conf.d/test.conf
            exec {Program}
            """;
        return ["--mount", "--propagation", "private", "sh", "-c", script];
    }
}
