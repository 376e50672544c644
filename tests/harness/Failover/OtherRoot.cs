namespace OverlayNet.TestHarness.Failover;

/// <summary>The root of another Debian, whose routers run on this machine's kernel.</summary>
public static class OtherRoot
{
    /// <summary>Where a program in there finds the files it was given.</summary>
    public const string Files = "/mnt";

    /// <summary>Debian testing with keepalived and FRR, fetched once.</summary>
    public static string Testing { get; } =
        Commands.Run(TimeSpan.FromMinutes(15), "bash", Tree.Library("debian-root"), "testing").Succeeded().Text;

    /// <summary>The command that runs a program in there, with a /run of its own, in the network namespace of whoever runs it.</summary>
    /// <param name="files">A directory that it is to see as <see cref="Files"/>.</param>
    public static string[] Enter(string root, string files, string[] command) =>
    [
        "unshare", "--mount", "--", "sh", "-c",
        $"mkdir -p {root}{Files} && mount --rbind /proc {root}/proc && mount --rbind /dev {root}/dev && mount -t tmpfs run {root}/run && " +
            $"mount --bind {files} {root}{Files} && exec chroot {root} \"$@\"",
        "sh", .. command,
    ];
}
