using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.PolicyCluster;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Policy;

/// <summary>From an open network to an enforced one without an outage, and what the commands say about it.</summary>
public sealed class AuditTests : IDisposable
{
    private const string Db = "10.65.0.100:5432";
    private readonly ServiceCluster _lab = new();
    private readonly Container _proxy, _web, _db;

    public AuditTests()
    {
        _lab.Do("service create --network app --vip 10.65.0.100 --port 5432 --port 5432/udp db");
        _lab.Do("service create --network app --port 80 web");
        _db = _lab.Backend("db1", _lab.Two, "db", "5432");
        _web = _lab.Cluster.AddBackend("web1", _lab.One, "app", "web");
        _proxy = _lab.Cluster.Attach("proxy", _lab.Two, "app");
        _lab.Reaches(_web.Netns, Db, "db1");
    }

    public void Dispose() => _lab.Dispose();

    [Fact]
    public void Audit_suggest_apply_and_enforce_fail_no_request()
    {
        using var outside = ServeOnHost(_lab.Cluster.Outside, "out", "443");
        var pool = _lab.Open(_web.Netns, Db);
        using var load = _proxy.AskSteadily("http://web/");

        _lab.Do("policy mode --network app --ingress audit --egress audit");
        Assert.Equal((Answered, Answered), (_lab.Try(_web.Netns, Db, udp: true), _lab.Try(_web.Netns, "198.51.100.1:443")));
        string[] flows = ["proxy web 6 80", "web 198.51.100.1 6 443", "web db 17 5432", "web db 6 5432"];
        Wait.Until("all flows are recorded", () => _lab.Two.Flows().Count >= flows.Length, seen: () => _lab.Do("policy flows"));
        // doctor's own connections are not the containers'.
        Assert.All(_lab.Cluster.Nodes, node => node.Cli("doctor", "--only", "services"));
        Assert.Equal(flows, _lab.One.Flows());
        var refusal = _lab.One.TryCli("policy", "mode", "--network", "app", "--ingress", "enforce");
        Assert.Contains("would refuse 3 recorded flows", refusal.Error, StringComparison.Ordinal);

        var file = $"{_lab.One.Directory}/policy.yaml";
        File.WriteAllText(file, _lab.Do("policy suggest"));
        _lab.Do($"apply -f {file}");
        _lab.Do("policy mode --network app --ingress enforce --egress enforce");

        Assert.Equal(["proxy web:80", "web db:5432", "web db:5432/udp", "web internet:443"],
            _lab.One.CliJson("policy", "ls")[0]!["policy"]!["allow"]!.AsArray().Select(rule => $"{rule}"));
        Assert.Equal((Answered, Answered, Refused), (Try(pool), _lab.Try(_web.Netns, "198.51.100.1:443"), _lab.Try(_proxy.Netns, Db)));
        Assert.Equal(["proxy db 6 5432"], _lab.One.Flows("denied"));
        var steadiness = load.Finish();
        Assert.True(steadiness is { Ok: > 0, Failed: 0 }, string.Join('\n', steadiness.Errors));
        Assert.Equal(File.ReadAllText(file), _lab.Do("policy suggest"));
    }

    [Fact]
    public void Idle_connections_to_the_outside_and_from_a_host_are_in_the_preview()
    {
        using var outside = ServeOnHost(_lab.Cluster.Outside, "out", "5432");
        Assert.All([_lab.Open(_web.Netns, "198.51.100.1:5432"), _lab.Open(_lab.One.Netns, Db)], pool => Assert.Equal(Answered, Try(pool)));

        _lab.Do("policy mode --network app --ingress audit --egress audit");

        var preview = _lab.Do("policy mode --network app --ingress enforce --egress enforce --dry-run");
        Assert.All([" host +db:5432 ", " web +198.51.100.1:5432 "], flow => Assert.Matches(flow, preview));
    }

    [Fact]
    public void A_preview_can_leave_old_flows_out_and_a_misspelt_group_is_pointed_out()
    {
        _lab.Do("policy mode --network app --ingress audit");
        Assert.Equal(Answered, _lab.Try(_proxy.Netns, Db, udp: true));
        string[] enforce = ["policy", "mode", "--network", "app", "--ingress", "enforce", "db", "dbb"];

        var refusal = _lab.One.TryCli(enforce);

        Assert.Equal(1, refusal.Code);
        Assert.Equal(["dbb"], Regex.Matches(refusal.Error, "nothing is in the group '(.*?)'").Select(match => match.Groups[1].Value));
        Wait.Until("the flow is old", () => _lab.One.TryCli([.. enforce, "--since", "2s"]).Code == 0);
    }

    [Fact]
    public void The_record_outlasts_a_reboot_and_says_what_it_lacks()
    {
        _lab.Do("policy mode --network app --ingress audit");
        Assert.Equal(Answered, _lab.Try(_proxy.Netns, Db, udp: true));
        _proxy.Exec("python3", "-c", $"""
            import socket
            s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            for port in range(6000, 11000): s.sendto(b'', ('{_db.Address}', port))
            """).Succeeded();
        Wait.Until("the file has the flow", () => File.Exists($"{_lab.Two.State}/policy-flows.json")
            && File.ReadAllText($"{_lab.Two.State}/policy-flows.json").Contains("\"port\":6000", StringComparison.Ordinal));

        _lab.Two.PowerOff();
        Assert.Contains("node node2 does not answer", _lab.One.Cli("policy", "flows").Error, StringComparison.Ordinal);
        Assert.Equal(1, _lab.One.TryCli("policy", "mode", "--network", "app", "--ingress", "enforce").Code);
        _lab.Two.Boot();

        Wait.Until("the node answers", () => _lab.One.Flows().Contains("proxy db 17 5432"));
        Assert.Contains("node node2 lacked room", _lab.One.Cli("policy", "flows").Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Check_and_trace_name_a_denial_and_doctor_reports_only_another_link()
    {
        _lab.Do("policy allow --network app web db:5432");
        _lab.Do("policy mode --network app --ingress enforce");

        Assert.Matches("app +web +db:5432 +allowed +web db:5432", _lab.Do("policy check web1 db:5432"));
        var (check, trace) = (_lab.Two.TryCli("policy", "check", "proxy", "db:5432"), _lab.Two.TryCli("trace", "proxy", "db:5432"));
        Assert.Equal((1, 1), (check.Code, trace.Code));
        Assert.Contains("denied", check.Output, StringComparison.Ordinal);
        Assert.Contains("policy allow --network app proxy db:5432", trace.Output.ReplaceLineEndings(" "), StringComparison.Ordinal);
        Assert.Contains("allowed by the rule 'web db:5432'", _lab.Do("trace --verbose web1 db:5432"), StringComparison.Ordinal);
        Assert.All(_lab.Cluster.Nodes, node =>
            Assert.Empty(node.CliJson("doctor", "--only=services", "--only=containers", "--only=paths")["findings"]!.AsArray()));

        _lab.Do("network create side");
        _db.Attach("side");
        Assert.Contains("the policy of network app does not cover the ingress of db1 through network side",
            _lab.Two.Cli("doctor", "--json", "--only", "containers").Output, StringComparison.Ordinal);
    }

    [Fact]
    public void A_rollback_of_the_manager_does_not_lift_the_policy()
    {
        _lab.One.SaveDisk();
        _lab.Do("policy mode --network app --ingress enforce");

        TestHarness.Managers.Recovery.RollBack(_lab.One);

        TestHarness.Managers.Recovery.UntilStatus(_lab.One, "the settings differ for network app");
        Assert.Equal(Refused, _lab.Try(_proxy.Netns, Db));
        TestHarness.Managers.Recovery.Keep(_lab.One);
        TestHarness.Managers.Recovery.Converge(_lab.One, _lab.Cluster.Nodes);
        Assert.Matches(@"app +\(default\) +enforce", _lab.Do("policy ls"));
        Assert.Equal(Refused, _lab.Try(_proxy.Netns, Db));
    }
}
