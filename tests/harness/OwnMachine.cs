namespace OverlayNet.TestHarness;

/// <summary>
/// A node's daemon as on a machine of its own: it sees no namespace and no BPF object that other nodes have made on this host. All that is
/// mounted for it lies in the node's own directory, and in a mount namespace that ends with the daemon.
/// </summary>
public static class OwnMachine
{
    private const string Script = """
        set -eu
        root=$1 cluster=$2; shift 2
        for entry in /*; do
            case $entry in /proc | /run | /sys) continue ;; esac
            if [ -L "$entry" ]; then cp -P "$entry" "$root$entry"
            elif [ -d "$entry" ]; then mkdir "$root$entry"; mount --rbind "$entry" "$root$entry"; fi
        done
        mkdir -p "$root/proc" "$root/sys" "$root/run/netns" "$root$cluster"
        mount --rbind /proc "$root/proc"
        mount --bind /sys "$root/sys"
        mount -t bpf none "$root/sys/fs/bpf"
        mount --rbind /sys/fs/cgroup "$root/sys/fs/cgroup"
        mount --bind "$cluster" "$root$cluster"
        exec chroot "$root" "$@"
        """;

    /// <summary>Starts a node's daemon there, and waits until it answers.</summary>
    public static BackgroundProcess Start(Cluster cluster, ClusterNode node)
    {
        var root = Directory.CreateDirectory($"{node.Directory}/root").FullName;
        var process = BackgroundProcess.InHost("nsenter", $"--net=/run/netns/{node.Netns}", "unshare", "--mount", "--propagation",
            "private",
            "bash", "-c", Script, "own-machine", root, cluster.Directory, Path.GetFullPath(Path.Combine(Tree.Out, "overlaynetd")),
            "--config", $"{node.Directory}/config.yaml");
        Wait.Until($"{node.Name} answers", () => node.Probe("healthz").Code == 0, TimeSpan.FromSeconds(60), () => process.Output);
        return process;
    }
}
