namespace OverlayNet.UnitTests.Input;

/// <summary>Ten times the input allocates about ten times the memory. <c>bench/run files</c> measures the CPU time.</summary>
public sealed class GrowthTests : ReaderFixture
{
    /// <param name="item">Repeated with its number for #, and the number before for ^.</param>
    [Theory]
    [InlineData("cluster", "services:\n", "  s#: {network: app, ports: ['80']}\n")]
    [InlineData("compose", "services:\n", "  s#: {ports: ['#:80'], links: ['s^:l#'], networks: {default: {aliases: [a#]}}}\n")]
    [InlineData("compose", "services:\n  s0: {expose: [80]}\n", "  s#: {extends: s^}\n")]
    [InlineData("compose", "services:\n  s0: {expose: [80]}\n", "  s#: {extends: {file: input, service: s^}}\n")]
    [InlineData("compose", "services:\n", "  s#: {healthcheck: {test: 'nc s^ 80'}, env_file: part.env}\n")]
    [InlineData("compose", "", "---\nservices: {s#: {networks: [n#]}}\nnetworks: {n#: {ipam: {config: [subnet: 'fd00:#::/64']}}}\n")]
    [InlineData("swarm", "", """{"Name": "n#", "Driver": "overlay", "IPAM": {}}""" +
        """{"Spec": {"Name": "s#", "TaskTemplate": {"Networks": [{"Target": "n#"}, {"Target": "n1"}]}}}""")]
    [InlineData("consul-hcl", "", "service { name = \"s#\" meta { a = <<E\nb\nE\n} }\ncheck { service_id = \"s#\" tcp = \"a:1\" }\n")]
    [InlineData("keepalived", "", "vrrp_sync_group g# { group { s# } }\nvrrp_instance s# {\ninterface e#\nvirtual_router_id 1\n" +
        "virtual_ipaddress { fd00::# }\n}\nvirtual_server fd00::# 80 { real_server fd01::1 80 }\n")]
    public void Objects_in_one_file(string format, string head, string item) =>
        AssertLinear(format, count => head + Each(count, n => item.Replace("#", $"{n}").Replace("^", $"{n - 1}")));

    [Fact]
    public void Included_Compose_files() =>
        AssertLinear("compose", count => "include:\n" + Each(count, n => $"  - {Write($"{n}.yaml", $"services: {{s{n}: {{}}}}")}\n"));

    [Fact]
    public void Firewall_rules_for_other_servers_are_skipped() => Assert.Contains("allow-from: [10.3.0.0/16]", Accepted("iptables",
        "*filter\n:INPUT DROP\n" + Each(3000, n => $"-A INPUT -s 10.4.{n / 250}.{n % 250} -d 192.0.2.{n % 99}/32 -j ACCEPT\n")
        + "-A INPUT -s 10.3.0.0/16 -d 192.0.2.100/32 -p tcp --dport 80 -j ACCEPT\nCOMMIT"));

    private void AssertLinear(string format, Func<int, string> textOf)
    {
        Allocated(1);
        Assert.InRange(Allocated(1000) / Allocated(100), 1, 15);

        double Allocated(int count)
        {
            var (text, before) = (textOf(count), GC.GetAllocatedBytesForCurrentThread());
            Assert.Contains($" s{count}", Accepted(format, text));
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }
}
