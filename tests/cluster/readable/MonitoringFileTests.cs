using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Readable;

/// <summary>Alerts, dashboard and documentation speak of what there is.</summary>
[Collection(ReadableClusterTests.Name)]
public sealed partial class MonitoringFileTests(ReadableCluster readable)
{
    private static readonly string Monitoring = Path.Combine(Tree.Root, "tools", "monitoring");

    [Fact]
    public void Promtool_takes_the_rules()
    {
        var check = Commands.Run("promtool", "check", "rules", Path.Combine(Monitoring, "overlaynet.rules.yaml"));

        Assert.True(check.Code == 0 && check.Output.Contains("SUCCESS", StringComparison.Ordinal), check.ToString());
    }

    [Fact]
    public void Every_alert_has_a_runbook_with_a_command_to_type()
    {
        var rules = File.ReadAllText(Path.Combine(Monitoring, "overlaynet.rules.yaml"));
        var alerts = Regex.Count(rules, @"^ +- alert: ", RegexOptions.Multiline);
        var runbooks = Regex.Matches(rules, @"^ +runbook_url: (\S+)$", RegexOptions.Multiline).Select(match => match.Groups[1].Value)
            .ToList();

        Assert.True(alerts > 15);
        Assert.Equal(alerts, runbooks.Count);
        foreach (var runbook in runbooks)
        {
            var first = File.ReadLines(Path.Combine(Tree.Root, runbook)).First(line => line.StartsWith("$ ", StringComparison.Ordinal));
            Assert.Matches(@"^\$ (overlaynet|systemctl) ", first);
            foreach (Match command in Regex.Matches(first, @"overlaynet ([a-z]+)"))
                Assert.Equal(0, Commands.Run(Path.Combine(Tree.Out, "overlaynet"), command.Groups[1].Value, "--help").Code);
        }
    }

    [Fact]
    public void Every_metric_that_is_named_is_exposed()
    {
        var exposed = readable.Ask(readable.Manager, "/metrics").Lines.Where(line => line.StartsWith("# TYPE ", StringComparison.Ordinal))
            .Select(line => line.Split(' ')).SelectMany(
                words => words[3] == "histogram"
                    ? new[] { words[2], words[2] + "_bucket", words[2] + "_sum", words[2] + "_count" }
                    : [words[2]]).ToHashSet();
        var dashboard = JsonNode.Parse(File.ReadAllText(Path.Combine(Monitoring, "overlaynet.dashboard.json")))!;
        var texts = dashboard["panels"]!.AsArray().SelectMany(panel => panel!["targets"]!.AsArray())
            .Select(target => (string)target!["expr"]!)
            .Append((string)dashboard["templating"]!["list"]![1]!["query"]!)
            .Append(string.Join('\n', File.ReadLines(Path.Combine(Monitoring, "overlaynet.rules.yaml"))
                .Where(line => line.Contains(" expr: ", StringComparison.Ordinal))))
            .Append(string.Join('\n',
                File.ReadLines(Path.Combine(Tree.Root, "docs/reference/metrics.md")).Where(line => line.StartsWith('|'))));

        var named = texts.SelectMany(text => Metric().Matches(text).Select(match => match.Value)).Distinct().Order(StringComparer.Ordinal)
            .ToList();

        Assert.True(named.Count > 50);
        Assert.Empty(named.Except(exposed).Except(["overlaynet_dns"]));
    }

    [Fact]
    public void Expiring_certificates_missed_backups_and_a_failed_store_raise_alerts() => AssertAlerts(3,
        ("certificate_expiry_timestamp_seconds", 40_000, 20_000), ("certificate_lifetime_seconds", 100_000, 100_000),
        ("backup_last_success_timestamp_seconds", 0, 0), ("backup_interval_seconds", 0, 600), ("manager_store_up", 1, 0));

    [Fact]
    public void A_lost_peer_a_failover_and_a_dead_tunnel_raise_alerts() =>
        AssertAlerts(4, ("peer_up", 1, 0), ("peer_nodes", 0, 1), ("service_failover", 0, 1), ("tunnel_up", 1, 0));

    [Theory]
    [InlineData("ServiceDown", "service_health{state='down'} 1", "health_stale 1")]
    [InlineData("", "service_health{state='down'} 1", "health_stale 1", "health_stale{instance='current'} 0")]
    [InlineData("ServiceDown", "service_endpoints 1", "service_endpoints_serving 0")]
    [InlineData("", "service_endpoints 1", "service_endpoints_serving 0", "service_health{state='ok'} 1")]
    [InlineData("VipUnheld", "vip_health{state='down'} 1")]
    [InlineData("VipUnheld", "vip_holder 0", "vip_health{state='ok'} 1", "health_stale 1")]
    [InlineData("", "vip_holder 0", "vip_health{state='ok'} 1", "health_stale 0")]
    [InlineData("ManagerDown", "manager_health{state='down'} 1")]
    [InlineData("HealthStale", "health_stale 1", "registry_contact_age_seconds 0")]
    [InlineData("NodeSilent", "node_heartbeat_age_seconds 99")]
    [InlineData("", "node_heartbeat_age_seconds 99", "node_health{state='ok'} 1", "health_stale 0")]
    [InlineData("", "vip_alarms_total 1")]
    [InlineData("PathBroken", "path_broken{node='node2'} 1", "health_stale 1")]
    [InlineData("VipProbeFailed", "vip_probe_failed{reason='no-answer'} 1")]
    [InlineData("Degraded", "service_health{state='unknown'} 1")]
    public void Alerts_follow_the_current_health_summary_and_work_without_one(string alert, params string[] samples) =>
        AssertFiring(Constant(samples), "alertname", $"OverlayNet{alert}", alert == "" ? 0 : 1);

    [Theory]
    [InlineData("1 2 3 4", 1)]
    [InlineData("1 1 1 1", 0)]
    public void A_service_that_keeps_going_down_raises_an_alert_also_while_it_is_up(string since, int count) => AssertFiring(
        ["{series: \"overlaynet_service_health{state='down'}\", values: '_x56 1 1 1 1 stale'}",
            $"{{series: overlaynet_service_health_since_timestamp_seconds, values: '_x56 {since} stale'}}"],
        "alertname", "OverlayNetServiceDown", count);

    [Theory]
    [InlineData(1, "registry_synced 1")]
    [InlineData(1, "registry_synced 0")]
    [InlineData(1, "registry_synced 1", "registry_contact_age_seconds 99")]
    [InlineData(0, "registry_synced 1", "registry_contact_age_seconds 1")]
    [InlineData(0)]
    public void A_node_without_managers_raises_an_alert_also_if_it_started_without_them(int count, params string[] samples) => AssertFiring(
        [.. Constant(samples), "{series: process_start_time_seconds, values: '0+0x60'}"],
        "alertname", "OverlayNetManagersUnreachable", count);

    [Fact]
    public void A_floating_VIPs_first_alarm_raises_an_alert() =>
        AssertFiring(["{series: overlaynet_vip_alarms_total, values: '_x57 1+0x3'}"], "alertname", "OverlayNetVipAlarm", 1);

    private static IEnumerable<string> Constant(string[] samples) =>
        samples.Select(sample => sample.Split(' ')).Select(words => $"{{series: \"overlaynet_{words[0]}\", values: '{words[1]}+0x60'}}");

    private void AssertAlerts(int count, params (string Metric, int Healthy, int Failing)[] series)
    {
        var inputs = series.Select(one => $$"""
            {series: 'overlaynet_{{one.Metric}}{instance="healthy",route="none"}', values: '{{one.Healthy}}+0x60'},
            {series: 'overlaynet_{{one.Metric}}{instance="failing",route="none"}', values: '{{one.Failing}}+0x60'}
            """);
        AssertFiring(inputs, "instance", "failing", count);
    }

    private void AssertFiring(IEnumerable<string> inputs, string label, string value, int count)
    {
        var file = $"{readable.Manager.Directory}/alerts.yaml";
        File.WriteAllText(file, $$"""
            {rule_files: ['{{Monitoring}}/overlaynet.rules.yaml'], tests: [{interval: 1m, input_series: [{{string.Join(',', inputs)}}],
             promql_expr_test: [{expr: 'count by ({{label}}) (ALERTS{alertstate="firing"})', eval_time: 1h,
                                 exp_samples: [{{(count == 0 ? "" : $"{{labels: '{{{label}=\"{value}\"}}', value: {count} }}")}}]}]}]}
            """);

        var result = Commands.Run("promtool", "test", "rules", file);

        Assert.True(result.Code == 0, result.ToString());
    }

    [Fact]
    public void The_manual_gives_the_type_and_labels_of_every_exposed_metric()
    {
        var exposed = readable.Ask(readable.Manager, "/metrics").Lines.ToList();
        var rows = MetricRow().Matches(File.ReadAllText(Path.Combine(Tree.Root, "docs/reference/metrics.md")))
            .ToDictionary(row => row.Groups["name"].Value);

        foreach (var words in exposed.Where(line => line.StartsWith("# TYPE ", StringComparison.Ordinal)).Select(line => line.Split(' ')))
        {
            var (name, type) = (words[2], words[3]);
            Assert.True(rows.TryGetValue(name, out var row), $"docs/reference/metrics.md has no row for {name}");
            Assert.Equal($"{name} {type}", $"{name} {row.Groups["type"].Value}");
            // A metric without samples shows no labels.
            var series = type == "histogram" ? name + "_count" : name;
            foreach (var sample in exposed.Where(line => line.Split('{', ' ')[0] == series))
            {
                var labels = string.Join(", ", Label().Matches(sample).Select(label => $"`{label.Groups[1].Value}`"));
                Assert.Equal($"{name} {labels}", $"{name} {row.Groups["labels"].Value.Trim()}");
            }
        }
    }

    [GeneratedRegex("overlaynet_[a-z_]+[a-z]|process_[a-z_]+")]
    private static partial Regex Metric();

    [GeneratedRegex(@"^\| `(?<name>\w+)` \| (?<type>counter|gauge|histogram) \|(?<labels>[^|]*)\| \S", RegexOptions.Multiline)]
    private static partial Regex MetricRow();

    [GeneratedRegex("[{,]([a-z_]+)=\"")]
    private static partial Regex Label();
}
