using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Packaged;

/// <summary>What <c>tools/install-packages</c> does to a machine that has no package yet. apt-get is a stand-in.</summary>
public sealed class InstallPackagesTests
{
    /// <summary>In a mount namespace in which what the script writes to is private. Prints apt-get's arguments and the links.</summary>
    private const string OnBareMachine = """
        set -eu
        mount -t tmpfs tmpfs /tmp
        mkdir /tmp/path
        for directory in /etc /usr/sbin /var/cache; do
            mkdir -p /tmp/upper$directory /tmp/work$directory
            mount -t overlay overlay -o lowerdir=$directory,upperdir=/tmp/upper$directory,workdir=/tmp/work$directory $directory
        done
        mkdir -p /etc/systemd/system/ours.target.wants /etc/rc2.d /var/cache/overlaynet-test/keepalived
        ln -s /dev/null /etc/systemd/system/ours.target.wants/ours-earlier.service
        printf '#!/bin/sh\nexit 1\n' >/tmp/path/dpkg-query
        cat >/tmp/path/apt-get <<'END'
        #!/bin/sh
        echo "$*" >/tmp/installed
        ln -s /dev/null /etc/systemd/system/ours.target.wants/ours-new.service
        ln -s /dev/null /etc/rc2.d/S01ours-new
        END
        chmod +x /tmp/path/*
        PATH=/tmp/path:$PATH bash -c "$0" install-packages default-tier >/dev/null
        cat /tmp/installed
        find /etc/systemd/system /etc/rc2.d -name '*ours-*' -printf '%f\n' | sort
        """;

    [Fact]
    public void The_default_tier_enables_no_service_and_installs_no_compiler_browser_emulator_or_container_runtime()
    {
        var script = File.ReadAllText(Path.Combine(Tree.Root, "tools", "install-packages"));

        var lines = Commands.Run("unshare", "--mount", "--propagation", "private", "env", "LC_ALL=C", "TMPDIR=/tmp", "bash", "-c",
            OnBareMachine, script).Succeeded().Lines;

        Assert.Contains(" etcd-server ", lines[0], StringComparison.Ordinal);
        Assert.DoesNotMatch("gcc|chromium|qemu|docker|podman|containerd|runc", lines[0]);
        Assert.Equal(["K01ours-new", "ours-earlier.service"], lines.Skip(1));
    }
}
