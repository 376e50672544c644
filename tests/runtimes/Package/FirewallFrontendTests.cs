using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>The package beside Debian's ufw and firewalld, under systemd, following the recipes of docs/operate/firewall.md.</summary>
public sealed class FirewallFrontendTests : IDisposable
{
    private const string Address = "192.0.2.2";
    private readonly BuiltPackages _packages = new(false);
    private readonly Cluster _cluster = Cluster.Start(1);
    private readonly SystemdMachine _machine;
    private readonly List<BackgroundProcess> _servers = [];
    private Container? _client;

    public FirewallFrontendTests()
    {
        _machine = SystemdMachine.On(_cluster, 2, "firewalls");
        _servers.Add(BackgroundProcess.In(_cluster.Outside, Tree.Library("echo_server.py"), "outside", "80", "192.0.2.254", "198.51.100.1",
            "2001:db8:2::fe"));
    }

    public void Dispose()
    {
        _servers.ForEach(server => server.Dispose());
        _machine.Dispose();
        _cluster.Dispose();
        _packages.Dispose();
    }

    [Fact]
    public void With_ufw_egress_and_published_ports_work_unaided_and_its_route_rules_hold()
    {
        // firewalld leaves its rules behind if it is stopped while it starts; --state waits until it runs.
        Sh("systemctl start firewalld; firewall-cmd --state; systemctl stop firewalld; ufw --force enable");
        Install();
        Wait.Until("egress and the published port work", () => Egress("app") && Published(),
            seen: () => $"egress {Egress("app")}, published {Published()}\n{_machine.Run("overlaynet", "doctor")}");
        Assert.Equal(["firewall.vxlan"], Findings().Select(finding => finding.Check));
        ApplyRemedy();
        AssertWorks("app");

        AssertConnectionsSurvive("ufw reload");
        Sh("overlaynet firewall show --format ufw --from members | sh -e");
        foreach (var change in new[] { "ufw reload", "ufw disable; ufw --force enable", "ufw route deny to 198.51.100.1" })
        {
            Sh(change);
            AssertWorks("app");
        }
        Assert.False(Gets("app", "198.51.100.1"));
        Sh("ufw route deny from 192.0.2.254");
        Assert.False(Published());
    }

    [Fact]
    public void With_firewalld_one_permanent_fix_covers_future_networks()
    {
        Install();
        Assert.False(Egress("app"));
        Assert.Equal(["firewall.forward", "firewall.vxlan"], Findings().Select(finding => finding.Check).Distinct().Order());
        // As after an installation without the package. Without a reload, firewalld would drop the zone seconds later, during the fix.
        Sh("rm /usr/lib/firewalld/*/overlaynet*.xml; firewall-cmd --reload");

        ApplyRemedy();
        ApplyRemedy("overlaynet firewall show --format firewalld --from subnet | sh -e");
        AssertWorks("app");
        AssertConnectionsSurvive("firewall-cmd --reload");
        Sh("systemctl restart firewalld");
        AddNetwork("next", 11);
        AssertWorks("next");
    }

    [Fact]
    public void With_firewalld_the_shipped_zone_and_service_are_enough()
    {
        Install();
        Sh("firewall-cmd --reload; firewall-cmd --permanent --add-service=overlaynet; firewall-cmd --reload");

        AssertWorks("app");
        _machine.Start("/root/echo_server.py", "host", "9000", "0.0.0.0");
        Wait.Until("the host listens", () => _machine.Run("curl", "-sf", "http://127.0.0.1:9000/").Code == 0);
        Assert.False(Gets("app", $"{Address}:9000"));
    }

    [Fact]
    public void With_firewalld_the_configuration_loads_after_a_removal()
    {
        var install = $"dpkg --install {_machine.Bring(_packages.Older)}";
        const string noCopies = "test -z \"$(find /etc/firewalld -name 'overlaynet*')\"";
        Sh($"{install}; dpkg --remove overlaynet; {noCopies}; {install}; firewall-cmd --reload");
        Sh("p='firewall-cmd --permanent'; $p --add-service=overlaynet --add-service=https; $p --new-policy=mine; " +
            "$p --policy=mine --add-ingress-zone=overlaynet; $p --policy=mine --add-egress-zone=HOST");

        Sh("dpkg --purge overlaynet");

        Sh("firewall-offline-cmd --check-config; systemctl restart firewalld; firewall-cmd --query-service=https");
        Sh($"{install}; {noCopies}; firewall-offline-cmd --check-config");
    }

    private void Install()
    {
        var manager = _cluster.Nodes[0];
        _machine.Run("dpkg", "--install", _machine.Bring(_packages.Older)).Succeeded();
        _machine.Run("overlaynet", "join", "--token", manager.Cli("token", "show", "--quiet", "worker").Text, manager.Address).Succeeded();
        AddNetwork("app", 10);
        manager.Cli("service", "create", "--network", "app", "--port", "8080:80", "web");
        Sh("ip netns add web; overlaynet attach --network app --netns web --service web --ip 10.10.0.80 --ip6 fd00:10::80");
        _machine.Start("ip", "netns", "exec", "web", _machine.Bring(Tree.Library("echo_server.py")), "web", "80", "10.10.0.80",
            "fd00:10::80");
        _client = _cluster.Attach("client", manager, "app");
    }

    private void AddNetwork(string name, int number)
    {
        _cluster.Nodes[0].Cli("network", "create", "--subnet", $"10.{number}.0.0/24", "--subnet6", $"fd00:{number}::/64", name);
        Sh($"ip netns add {name}; overlaynet attach --network {name} --netns {name} --name in-{name}");
    }

    private void ApplyRemedy(string? command = null) =>
        Sh(command ?? Assert.Single(Findings().Select(finding => finding.Remedy).Distinct()).Split(" (")[0]);

    private void AssertWorks(string network)
    {
        Wait.Until("traffic flows",
            () => Egress(network) && Published() && _client!.Exec("curl", "-sf", "-m", "2", "http://web/").Code == 0,
            seen: () => _machine.Run("overlaynet", "doctor").Output);
        Assert.Empty(Findings());
    }

    private void AssertConnectionsSurvive(string reload)
    {
        var program = Tree.Library("steady_client.py");
        SteadyClient[] clients =
        [
            new(BackgroundProcess.In(_cluster.Outside, program, $"http://{Address}:8080/").Says("running")),
            new(BackgroundProcess.InHost("nsenter", $"--net=/proc/{_machine.Leader}/root/run/netns/app", program, "http://192.0.2.254/")
                .Says("running")),
        ];

        Sh(reload);
        AssertWorks("app");

        Assert.All(Array.ConvertAll(clients, client => client.Finish()), result => Assert.Null(result.HeldError));
    }

    private bool Egress(string network) => Gets(network, "192.0.2.254") && Gets(network, "[2001:db8:2::fe]");

    private bool Gets(string netns, string host) =>
        _machine.Run("ip", "netns", "exec", netns, "curl", "-sf", "-m", "2", $"http://{host}/").Code == 0;

    private bool Published() =>
        new[] { Address,
            "[2001:db8:2::2]" }.All(host => Commands.In(_cluster.Outside, "curl", "-sf", "-m", "2", $"http://{host}:8080/").Code == 0);

    private List<(string Check, string Remedy)> Findings() =>
    [
        .. JsonNode.Parse(_machine.Run("overlaynet", "doctor", "--json").Output)!["findings"]!.AsArray()
            .Select(finding => (Check: (string)finding!["check"]!, Remedy: (string?)finding["remedy"] ?? ""))
            .Where(finding => finding.Check.StartsWith("firewall.", StringComparison.Ordinal)),
    ];

    private void Sh(string script) => _machine.Run(TimeSpan.FromMinutes(3), "sh", "-ec", script).Succeeded();
}
