using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Manual;

/// <summary>What the manual tells to type in a clone of the source, typed on a bare Debian that has an SDK and nothing else of
/// ours.</summary>
public sealed class SourceTests
{
    /// <summary>That Debian, which sees this machine's network, to install from, and its SDK and packages, but changes nothing
    /// here.</summary>
    private const string Enter = """
        set -eu
        debian=$1 own=$2 sdk=$3 packages=$4
        mkdir -p $own/{upper,work,root,packages,packages-work}
        mount -t overlay overlay -o lowerdir=$debian,upperdir=$own/upper,workdir=$own/work $own/root
        cd $own/root
        mkdir -p sdk root/.nuget/packages
        mount --bind "$sdk" sdk
        mount -o remount,bind,ro sdk
        ln -s /sdk/dotnet usr/local/bin/dotnet
        mount -t overlay overlay -o "lowerdir=$packages,upperdir=$own/packages,workdir=$own/packages-work" root/.nuget/packages
        mount -t proc proc proc
        mount --bind /sys sys
        mount -t bpf none sys/fs/bpf
        mount --rbind /sys/fs/cgroup sys/fs/cgroup
        mount --rbind /dev dev
        mount -t tmpfs tmpfs run
        cp /etc/resolv.conf etc/
        echo "127.0.0.1 localhost $(hostname)" >etc/hosts
        # Not chroot: the daemon enters the root of the mount namespace.
        pivot_root . mnt
        umount -l /mnt
        exec env -i HOME=/root HOSTNAME=debian PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin bash -c "$5"
        """;

    [Theory]
    [Trait("Category", "Soak")]
    [InlineData("bookworm")]
    [InlineData("trixie")]
    public void A_bare_Debian_with_an_SDK_does_what_the_pages_say(string suite)
    {
        var debian = Commands.Run(TimeSpan.FromMinutes(10), "bash", Path.Combine(Tree.Root, "tools", "lib", "debian-root"), suite)
            .Succeeded().Text;
        var own = Directory.CreateTempSubdirectory("overlaynet-test-source-").FullName;
        try
        {
            var home = Directory.CreateDirectory(Path.Combine(own, "upper", "root", "overlaynet")).Parent!.FullName;
            Commands.Run("bash", "-c", $"cd '{Tree.Root}' && git ls-files -z --cached --others --exclude-standard | tar --null " +
                $"--files-from=- -c | tar -x -C '{home}/overlaynet'").Succeeded();
            TypedHosts.Write(home, [new TypedLine("cd overlaynet", null, Refused: false),
                .. Pages.Sources.SelectMany(page => page.Typed()).SelectMany(block => block.Lines)]);
            var sdk = Path.GetDirectoryName(Commands.Run("bash", "-c", "readlink -f \"$(command -v dotnet)\"").Succeeded().Text)!;
            var packages = Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".nuget", "packages");
            var result = Commands.Run(TimeSpan.FromMinutes(20), "unshare", "--mount", "--propagation", "private", "--pid", "--fork",
                "--kill-child", "bash", "-c", Enter, "enter", debian, own, sdk, packages, TypedHosts.Typist);
            Assert.True(result.Code == 0, File.ReadAllText(Path.Combine(home, "said")) + result.Error);
        }
        finally
        {
            Directory.Delete(own, recursive: true);
        }
    }
}
