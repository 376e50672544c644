using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Keepalived;
using OverlayNet.UnitTests.Tools.Files;

namespace OverlayNet.UnitTests.Input;

public sealed class ImportedNameTests : ReaderFixture
{
    private static readonly string[] Alike =
        ["a.b", "a-b", "A-B", "a--b", "a_b", "a-b-2", "tasks", "7", .. Enumerable.Range(0, 3).Select(n => new string('x', 70) + n)];

    [Theory]
    [InlineData("consul-hcl", "", "service { name = \"NAME\" port = 80 }")]
    [InlineData("keepalived", "", "vrrp_instance NAME {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress { 10.0.0.1 }\n}")]
    [InlineData("compose", "services:\n", "  NAME: {}")]
    [InlineData("swarm", "", """{"Name": "NAME", "Driver": "overlay", "IPAM": {}}""")]
    [InlineData("swarm", "", """{"Spec": {"Name": "NAME", "TaskTemplate": {}}}""")]
    public void Similar_names_stay_apart_and_each_change_is_reported(string format, string head, string item)
    {
        var (result, notes) = Read(format, head + string.Join('\n', Alike.Select(name => item.Replace("NAME", name))));

        var names = NamesIn(result!).TakeLast(Alike.Length).ToList();
        Assert.Equal(Alike.Length, names.Distinct().Count());
        Assert.All(Alike.Zip(names).Where(pair => pair.First != pair.Second),
            pair => Assert.Contains($"'{pair.First}' is named '{pair.Second}'", notes));
    }

    [Fact]
    public void A_name_with_a_space_is_not_another_name_with_a_tag() => Assert.Equal(["from-consul", "db-primary", "db-primary-2"],
        NamesIn(Accepted("consul-hcl", """service { name = "db primary" } service { name = "db" tags = ["primary"] }""")));

    [Fact]
    public void A_hexadecimal_number_is_renamed() =>
        Assert.Equal(["from-consul", "service-0x10"], NamesIn(Accepted("consul-hcl", """service { name = "0x10" }""")));

    [Fact]
    public void A_valid_name_stays_with_its_service() =>
        Assert.Equal(["from-consul", "a-b-2", "a-b"],
            NamesIn(Accepted("consul-hcl", """service { name = "a.b" } service { name = "a-b" }""")));

    [Fact]
    public void A_valid_name_stays_with_its_floating_VIP() => Assert.Equal(["vi-1-2", "vi-1"], NamesIn(Accepted("keepalived", Each(2, n =>
        $"vrrp_instance {(n == 1 ? "VI_1" : "vi-1")} {{\ninterface e\nvirtual_router_id {n}\nvirtual_ipaddress {{ 10.0.0.{n} }}\n}}\n"))));

    [Fact]
    public void Sync_groups_of_several_hosts_are_one_only_if_they_share_an_instance()
    {
        var into = new Imported();
        var import = new KeepalivedImport(into);
        foreach (var (host, group, vrid) in new[] { ("web1", "g", 1), ("web2", "other", 1), ("db1", "g", 2) })
            import.Read(host, host, $"vrrp_sync_group {group} {{ group {{ v{vrid} }} }}\nvrrp_instance v{vrid} {{\ninterface e\n" +
                $"virtual_router_id {vrid}\nvirtual_ipaddress {{ 10.0.0.{vrid} }}\n}}", []);

        import.Finish(null);

        Assert.Equal(["g", "g-2"], into.Objects.Select(vip => vip.Settings.Single(one => one.Key == "sync-group").Text));
        Assert.Equal(["db1=100"], into.Objects[1].Settings.Single(one => one.Key == "priorities").Several!);
        Assert.Equal(["'other' is named 'g'", "'g' is named 'g-2'"], into.Renamed.Select(note => note.Message.Split(',')[0]));
    }

    [Fact]
    public void A_numbered_name_still_fits_a_DNS_label() =>
        Assert.All(NamesIn(Accepted("consul-hcl", Each(120, n => $"service {{ name = \"{new string('x', 70)}{n}\" }}"))),
            name => Assert.InRange(name.Length, 1, 63));

    [Fact]
    public void Two_Swarm_services_with_one_name_are_reported() => Assert.Contains("input:2:1: 'a' has the name of another object",
        Read("swarm", Each(2, n => $$"""{"ID": "{{n}}", "Spec": {"Name": "a", "TaskTemplate": {} } }""" + "\n")).Messages);

    private static IEnumerable<string> NamesIn(string file) => ClusterFileTests.Read(file).Objects.Select(item => item.Entry.Key);
}
