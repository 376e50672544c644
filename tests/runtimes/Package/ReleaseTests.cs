using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>tools/release, and its install.sh on fresh hosts under systemd. They reach no other repository than ours.</summary>
public sealed class ReleaseTests(ReleaseFolder release) : IClassFixture<ReleaseFolder>, IDisposable
{
    private const string Install = $"curl -fsS {ReleaseFolder.Url}/install.sh | sh -s --";
    private const string Footprint = "find /etc/apt /etc/pki /etc/yum.repos.d /var/lib/apt /tmp -type f 2>/dev/null | sort; ls /usr/bin";
    private readonly Cluster _network = Cluster.Lay(0);

    public void Dispose() => _network.Dispose();

    [Fact]
    public void Three_hosts_become_a_cluster_with_one_command_each_and_it_can_be_repeated()
    {
        using var server = release.Serve(_network, out var site);
        using SystemdMachine first = Host(1), manager = Host(2), worker = Host(3);
        foreach (var host in new[] { first, manager, worker })
            MoveEtcdToARepository(host);

        Run(first, $"{Install} --init --name first").Succeeded();
        File.WriteAllText($"{manager.Root}/root/token", Run(first, "overlaynet token show --quiet manager").Succeeded().Output);
        var token = Run(first, "overlaynet token show --quiet worker").Succeeded().Text;
        (SystemdMachine Host, string Command)[] joins =
        [
            (manager, $"{Install} --join 192.0.2.1 --token-file /root/token"),
            (worker, $"export OVERLAYNET_JOIN_TOKEN={token}; {Install} --join 192.0.2.1"),
        ];
        Assert.All(joins, join => Run(join.Host, join.Command).Succeeded());

        Wait.Until("both managers vote", () => Run(first, "overlaynet node ls").Output.Contains("etcd): 2 of 2", StringComparison.Ordinal));
        Assert.Equal(["first manager", "node2 manager", "node3 worker"],
            Run(first, "overlaynet node ls --format '{{.Name}} {{.Role}}'").Lines.Order());
        Assert.Equal(["disabled inactive", "disabled inactive", "inactive"], new[] { first, manager, worker }
            .Select(host => Run(host, "echo $(systemctl is-enabled etcd 2>/dev/null) $(systemctl is-active etcd)").Text));
        foreach (var (host, command) in joins.Append((first, $"{Install} --init --name first")))
        {
            var before = Pid(host);
            Run(host, command).Succeeded();
            Assert.Equal(before, Pid(host));
        }
        Assert.NotEqual(0, Run(worker, $"{Install} --init").Code);
        Assert.Contains("overlaynet.list", Run(worker, Footprint).Output, StringComparison.Ordinal);
        Assert.DoesNotContain("@PUBLIC_KEY@", File.ReadAllText($"{site}/install.sh"), StringComparison.Ordinal);
    }

    [Fact]
    public void Without_the_distributions_etcd_it_says_where_to_get_one()
    {
        using var server = release.Serve(_network, out _);
        using SystemdMachine first = Host(1), second = Host(2);
        foreach (var host in new[] { first, second })
            Run(host, "dpkg --purge etcd-server").Succeeded();

        Assert.Contains("etcd-io/etcd/releases", Run(first, $"{Install} --init").Succeeded().Output, StringComparison.Ordinal);
        var token = Run(first, "overlaynet token show --quiet manager").Text;
        Assert.Matches("(?s)exit code 1.*etcd-io/etcd/releases",
            $"{Run(second, $"export OVERLAYNET_JOIN_TOKEN={token}; {Install} --join 192.0.2.1")}");
    }

    [Theory]
    [InlineData("bookworm")]
    [InlineData("trixie")]
    public void Bad_input_an_unsupported_system_and_a_bad_signature_change_nothing(string suite)
    {
        using var server = release.Serve(_network, out var site);
        using var host = Host(1, suite);
        var clean = Run(host, Footprint).Output;
        void AssertRefused(string command, int code, string reason)
        {
            Assert.Matches($"(?s)exit code {code}.*nothing was changed: [^\n]*{reason}", $"{Run(host, command)}");
            Assert.Equal(clean, Run(host, Footprint).Output);
        }

        AssertRefused($"{Install} --join 192.0.2.9", 2, "needs a join token");
        AssertRefused($"{Install} --join 192.0.2.9 --token-file /absent", 2, "cannot be read");
        AssertRefused($"{Install} --init --join 192.0.2.9", 2, "exclude each other");
        AssertRefused($"{Install} --name lonely", 2, "needs --init or --join");
        AssertRefused($"curl -fsS {ReleaseFolder.Url}/install.sh | setpriv --reuid nobody sh", 1, "not root");
        AssertRefused($"setarch --uname-2.6 sh -c '{Install}'", 1, "older than 5.14");
        AssertRefused($"echo ID=alpine >/root/os; unshare -m sh -c 'mount --bind /root/os /etc/os-release; {Install}'", 1, "'alpine'");
        foreach (var tamper in new[]
        {
            "printf x | dd of=$(echo *.deb) seek=9000 bs=1 conv=notrunc", "echo >>Packages",
            "gpg --decrypt InRelease | gpg --local-user other@example.com --clearsign >forged; mv forged InRelease", "rm InRelease",
        })
        {
            release.Run("sh", "-ec", $"cd {site}/apt; {tamper}").Succeeded();
            AssertRefused(Install, 1, "does not match its signature");
            Commands.Run("cp", "-a", $"{release.Path}/apt", site).Succeeded();
        }
        Run(host, Install).Succeeded();
    }

    /// <summary>The host is a Debian that calls itself Fedora, so a stub provides the dependencies in rpm's database.</summary>
    [Fact]
    public void Dnf_refuses_a_forged_repository_and_installs_from_the_signed_one()
    {
        using var server = release.Serve(_network, out var site);
        using var host = Host(1, "rpm");
        var needs = Commands.Run("sh", "-c", $"rpm --dbpath {host.Root}/root/none -qp --requires {site}/rpm/*.rpm").Succeeded().Lines
            .Where(need => !need.StartsWith("rpmlib", StringComparison.Ordinal) && !need.StartsWith("config", StringComparison.Ordinal))
            .Select(need => $"Provides: {need.TrimStart('(').Split(' ')[0]}\n");
        File.WriteAllText($"{host.Root}/root/stub.spec",
            $"Name: stub\nVersion: 1\nRelease: 1\nSummary: -\nLicense: -\n{string.Concat(needs)}%description\n%files\n");
        Commands.Run("rpmbuild", "-bb", "--define", $"_topdir {host.Root}/root/stub", $"{host.Root}/root/stub.spec").Succeeded();
        Run(host, "rpm --install /root/stub/RPMS/*/*.rpm; rm /etc/os-release; echo ID=fedora >/etc/os-release; " +
            "mkdir -p /etc/dnf/vars; echo 43 >/etc/dnf/vars/releasever").Succeeded();
        var clean = Run(host, Footprint).Output;

        release.Run("gpg", "--yes", "--local-user", "other@example.com", "--armor", "--detach-sign", $"{site}/rpm/repodata/repomd.xml")
            .Succeeded();
        Assert.Matches("(?s)exit code 1.*nothing was changed", $"{Run(host, Install)}");
        Assert.Equal(clean, Run(host, Footprint).Output);

        Commands.Run("cp", "-a", $"{release.Path}/rpm", site).Succeeded();
        Run(host, $"{Install} --init; {Install} --init").Succeeded();
        Assert.Contains("RSA/SHA256", Run(host, "rpm --query --info overlaynet").Output, StringComparison.Ordinal);
        Assert.Contains("manager", Run(host, "overlaynet node ls").Output, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void A_host_of_10d5ecc1_upgrades_through_the_repository_without_a_failed_request()
    {
        var old = Commands.Run(TimeSpan.FromMinutes(20), Tree.Library("released-package"), Releases.Of10d5ecc1).Succeeded().Text;
        using var server = release.Serve(_network, out _);
        using var host = Host(1);
        host.Run("dpkg", "--install", host.Bring(old)).Succeeded();
        PackageTests.Lay(host);
        Run(host, "echo 'vip.balancer: auto' >>/etc/overlaynet/overlaynetd.yaml").Succeeded();
        var (client, before) = (PackageTests.StartClient(host), Pid(host));

        Run(host, $"{Install} --init").Succeeded();

        Assert.NotEqual(before, Pid(host));
        Assert.Equal("vip.balancer: auto", Run(host, "tail -n 1 /etc/overlaynet/overlaynetd.yaml").Text);
        var requests = client.Finish();
        Assert.True(requests is { Failed: 0, HeldError: null, Ok: > 0 }, requests.ToString());
    }

    [Fact]
    public void The_checksums_are_signed_and_the_client_runs_and_has_its_licences()
    {
        var printed = release.Run("sh", "-ec", $"cd {release.Path}; gpg --verify SHA256SUMS.asc; sha256sum --check SHA256SUMS; " +
            "cd ..; tar -xzf overlaynet/client/*; cd overlaynet-*-linux-*; ./overlaynet --version; ls notices; cat copyright")
            .Succeeded().Output;

        Assert.All(["install.sh: OK", "Dual BSD/GPL", "YamlDotNet", "Google.Protobuf", "SQLite.LICENSE.txt", "dotnet.ThirdPartyNotices.txt",
            "==== MIT ====", "==== BSD-3-Clause ====", "Apache License"], text => Assert.Contains(text, printed, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("--url", "https://example.com/$(id)", "not a plain http or https address")]
    [InlineData("--key", "example.com", "does not name one secret RSA key")]
    [InlineData("--key", "other@example.com", "is not the key of")]
    [InlineData("--output", "/etc", "neither empty nor an earlier release")]
    [InlineData("--url", ReleaseFolder.Url, "already")]
    public void A_release_that_would_break_its_hosts_is_refused(string option, string value, string reason)
    {
        string Sums() => Commands.Run("sh", "-c", $"find {release.Path} -type f | sort | xargs sha256sum").Output;
        var before = Sums();

        Assert.Matches($"(?s)exit code 2.*{reason}", $"{release.Build("--output", release.Path, option, value)}");
        Assert.Equal(before, Sums());
    }

    private static CommandResult Run(SystemdMachine host, string script) => host.Run(TimeSpan.FromMinutes(5), "sh", "-ec", script);

    private static string Pid(SystemdMachine host) => Run(host, "systemctl show --value --property MainPID overlaynetd").Text;

    /// <summary>Stands in for Debian's archive.</summary>
    private static void MoveEtcdToARepository(SystemdMachine host)
    {
        Commands.Run(TimeSpan.FromMinutes(3), "sh", "-ec", $"mkdir {host.Root}/srv/debian; cd {host.Root}/srv/debian; " +
            "apt-get download etcd-server; apt-ftparchive packages . >Packages").Succeeded();
        Run(host, "dpkg --purge etcd-server; echo 'deb [trusted=yes] file:/srv/debian ./' >/etc/apt/sources.list").Succeeded();
    }

    private SystemdMachine Host(int number, string suite = "bookworm")
    {
        var host = SystemdMachine.On(_network, number, suite);
        Run(host, "rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*prox* /var/lib/apt/lists/*_*").Succeeded();
        return host;
    }
}
