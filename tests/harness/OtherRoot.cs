namespace OverlayNet.TestHarness;

/// <summary>The root of another Debian, whose programs run on this machine's kernel. Each is fetched once, at its first use.</summary>
public static class OtherRoot
{
    /// <summary>Where a program under <see cref="Chroot"/> finds the files it was given.</summary>
    public const string Files = "/mnt";

    /// <summary>Debian testing with keepalived, FRR and etcd.</summary>
    public static string Testing => field ??= Fetch("testing");

    /// <summary>A Debian 13 with container runtimes, or the one that OVERLAYNET_DEBIAN names.</summary>
    public static string Trixie => field ??= Fetch(Environment.GetEnvironmentVariable("OVERLAYNET_DEBIAN") ?? "trixie");

    /// <summary>The command that runs a program in there, with a /run of its own, in the network namespace of whoever runs it.</summary>
    /// <param name="files">A directory that it is to see as <see cref="Files"/>.</param>
    public static string[] Chroot(string root, string files, string[] command) =>
    [
        "unshare", "--mount", "--", "sh", "-c",
        $"mkdir -p {root}{Files} && mount --rbind /proc {root}/proc && mount --rbind /dev {root}/dev && mount -t tmpfs run {root}/run && " +
            $"mount --bind {files} {root}{Files} && exec chroot {root} \"$@\"",
        "sh", .. command,
    ];

    /// <summary>
    /// Shell commands that make it the root of their mount namespace, with this machine's devices and /run. Container runtimes need this
    /// instead of <see cref="Chroot"/>: what they start in a container enters the root of the mount namespace.
    /// </summary>
    /// <param name="also">Further directories that are to be seen inside at the same paths.</param>
    public static string PivotRoot(string root, params string[] also) => string.Join(" && ", (string[])
    [
        $"mount --bind {root} {root}",
        .. ((string[])["/proc", "/sys", "/dev", "/run", .. also]).Distinct()
            .Select(path => $"mkdir -p {root}{path} && mount --rbind {path} {root}{path}"),
        // As a slave, the old root can be unmounted without effect on the host.
        $"cd {root} && pivot_root . mnt && mount --make-rslave /mnt && umount -l /mnt",
    ]);

    private static string Fetch(string name) =>
        Commands.Run(TimeSpan.FromMinutes(15), "bash", Tree.Library("debian-root"), name).Succeeded().Text;
}
