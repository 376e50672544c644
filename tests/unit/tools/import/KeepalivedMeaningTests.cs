using OverlayNet.Tools.Import;
using static OverlayNet.UnitTests.Tools.Import.KeepalivedImportTests;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>Directives keep their meaning in the import, or get a note. Lines of a configuration are separated by "; " here.</summary>
public sealed class KeepalivedMeaningTests
{
    private const string Script = "track_script { s }", Process = "track_process { p }", File = "track_file { f }";

    [Theory]
    [InlineData("vrrp_track_process p {; process nginx; }", Process, "tracks: [process:nginx]")]
    [InlineData("vrrp_track_process p {; process nginx; quorum 2; quorum_max 4; delay 1.5; fork_delay 3; weight 5 reverse; }", Process,
        "process:nginx,weight=5,reverse,quorum=2,quorum-max=4,fork-delay=3000,terminate-delay=1500")]
    [InlineData("vrrp_track_process p {; process /bin/java \"a b\"; }", Process, "\"cmdline:/bin/java 'a b'\"")]
    [InlineData("vrrp_track_process p {; process /bin/java; full_command; }", Process, "cmdline:/bin/java,match=partial")]
    [InlineData("vrrp_track_process p {; process java -j; param_match initial; }", Process, "cmdline:java -j,match=initial")]
    [InlineData("track_file f {; file /run/f; }", File, "file:/run/f,weight=1,default=0")]
    [InlineData("vrrp_script s {; script \"true\"; weight 5 reverse; }", "track_script { s weight -7 }", "command:true,weight=-7,reverse")]
    [InlineData("vrrp_script s {; script true; weight 5 reverse; }", "track_script { s weight 0 noreverse }", "[command:true]")]
    [InlineData("vrrp_script s {; script \"/bin/sh -c 'test -d /a,b'\"; }", Script, "\"command:/bin/sh -c 'test -d /a,b'\"")]
    [InlineData("vrrp_script s {; script \"</dev/tcp/127.0.0.1/80\"; }", Script, "command:/bin/sh -c '</dev/tcp/127.0.0.1/80'")]
    [InlineData("vrrp_script s {; script true; user nobody adm; }", Script, "command:true,user=nobody:adm")]
    [InlineData("global_defs { enable_script_security }", "notify_stop /bin/x", "script-user: keepalived_script")]
    [InlineData("global_defs { enable_script_security }", "notify_stop /bin/x root", "stop=/bin/x,secure")]
    [InlineData("global_defs { script_user a }", "notify /bin/x; notify_fault \"/bin/y 1\" b",
        "[\"fault=/bin/y 1,user=b\", \"/bin/x,name=VI_1,user=a\"]")]
    [InlineData("vrrp_sync_group G {; group { VI_1 }; notify /bin/x; }", "", "/bin/x,group,name=G")]
    [InlineData("", "unicast_peer { 10.0.0.7/24 }", "partners: [10.0.0.7]")]
    [InlineData("", "version 3; v3_checksum_as_v2", "checksum: message")]
    [InlineData("global_defs {; vrrp_version 3; v3_checksum_as_v2 true; }", "", "checksum: message")]
    [InlineData("vrrp_script s {; script true; weight -6; }; vrrp_script t {; script true; weight -6; }", "track_script {; s; t; s; }",
        "[\"command:true,weight=-12\"]")]
    [InlineData("", "virtual_routes {; 10.9.0.0/16 via 10.1.0.1 dev eth1; 10.8.0.0/16 dev eth0; }", "tracks: [interface:eth1]")]
    [InlineData("vrrp_instance six {; interface eth0; virtual_router_id 1; virtual_ipaddress { 2001:db8::1 }; }", "",
        "no-link-local: true")]
    [InlineData("global_defs { vrrp_strict }", "version 3; accept", "mode: vrrp")]
    [InlineData("", "virtual_rules {; from 10.0.0.1 table 7; to 10.9.0.0/16 table 8; }",
        "table=7,priority=16384\", \"to:10.9.0.0/16,table=8,priority=16383")]
    public void A_directive_is_carried_over_without_a_note(string definitions, string lines, string expected)
    {
        var import = Read(("one", Configuration(definitions, lines)));

        Assert.Contains(expected, Written(import), StringComparison.Ordinal);
        Assert.Empty(import.Notes);
    }

    [Theory]
    [InlineData("global_defs { notify_fifo /run/f }", "", "'notify_fifo' is not imported")]
    [InlineData("vrrp_script s { script true }", "", "'vrrp_script' is not imported")]
    [InlineData("vrrp_script s {; script true; novel 1; }", Script, "'novel' is not imported")]
    [InlineData("vrrp_script s {; script true; fall 500; }", Script, "from 1 to 100")]
    [InlineData("vrrp_script s {; script true -0 x; }", Script, "ignores the unquoted words")]
    [InlineData("vrrp_script s {; script \"true | cat\"; }", Script, "'|' is passed to true as an argument")]
    [InlineData("vrrp_script s {; script /no/such/check; }", Script, "does not exist")]
    [InlineData("track_file f {; file /run/f; init_file 1; }", File, "'init_file' neither creates")]
    [InlineData("", "garp_master_delay 10", "'garp_master_delay' is not imported")]
    [InlineData("", "notify /bin/x; notify /bin/y", "'notify' is not imported")]
    [InlineData("", "notify_master /bin/x MASTER", "not a valid user")]
    [InlineData("", "state MASTER; nopreempt", "ignores 'nopreempt'")]
    [InlineData("", "no_accept", "does not answer")]
    [InlineData("global_defs { vrrp_strict }", "accept", "does not answer")]
    [InlineData("", "virtual_ipaddress { 10.0.0.2 scope link }", "'scope link' of address")]
    [InlineData("", "unicast_peer { 10.0.0.7 min_ttl 250 }", "'min_ttl 250' of peer")]
    [InlineData("vrrp_sync_group G { group { VI_1 } }", "track_interface { eth1 weight 5 }", "ignores the weight of 'eth1'")]
    [InlineData("", "virtual_ipaddress { 2001:db8::1 }", "ignores 2001:db8::1, which is not in the address family")]
    public void Any_other_directive_gets_one_note(string definitions, string lines, string expected) => Assert.Contains(
        expected, Assert.Single(Read(("one", Configuration(definitions, lines))).Notes).Message, StringComparison.Ordinal);

    [Fact]
    public void Every_virtual_server_gets_notes_about_client_addresses_and_input_rules() => Assert.Collection(
        Read(("one", Configuration("virtual_server 10.0.0.1 80 {; lb_algo rr; real_server 10.1.0.1 80 { }; }", ""))).Notes,
        note => Assert.Contains("instead of the client address", note.Message, StringComparison.Ordinal),
        note => Assert.Contains("INPUT chain", note.Message, StringComparison.Ordinal));

    [Theory]
    [InlineData("vrrp_script s { script true }", "track_script { s }")]
    [InlineData("vrrp_track_process s { process nginx }", "track_process { s }")]
    [InlineData("track_file s { file /run/f }", "track_file { s }")]
    public void A_definition_after_its_instance_is_not_tracked(string definition, string lines)
    {
        var import = Read(("one", $"{Configuration("", lines)}\n{definition}"));

        Assert.DoesNotContain("tracks", Written(import), StringComparison.Ordinal);
        Assert.Contains("which comes before it", Assert.Single(import.Notes).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_script_without_an_interpreter_line_gets_a_note()
    {
        using var directory = new TempDirectory();
        System.IO.File.WriteAllText(directory.File("notify"), "exit 1\n");

        var import = Read(("one", Configuration("", $"notify {directory.File("notify")}")));

        Assert.Contains("does not begin with '#!'", Assert.Single(import.Notes).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("real_server 127.0.0.1 80 { }; real_server 10.1.0.1 80 { }", "loopback")]
    [InlineData("lb_kind DR; real_server 10.1.0.1 80 { }", "lb_kind DR")]
    [InlineData("real_server 10.1.0.1 80 { lvs_method TUN }", "lvs_method TUN")]
    [InlineData("alpha; real_server 10.1.0.1 80 { }", "'alpha'")]
    [InlineData("real_server 10.1.0.1 80 { TCP_CHECK { delay_before_retry 3 } }", "'delay_before_retry'")]
    [InlineData("real_server 10.1.0.1 80 { TCP_CHECK { } }; real_server 10.1.0.2 80 { }", "no health check")]
    public void Changes_for_real_servers_get_a_note(string lines, string expected) => Assert.Contains(expected,
        Assert.Single(Read(("one", Configuration($"virtual_server 10.0.0.1 80 {{; lb_algo rr; {lines}; }}", ""))).Notes.Skip(1),
            note => !note.Message.Contains("INPUT chain", StringComparison.Ordinal)).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("", "", "equal-priorities: true")]
    [InlineData("", "interface ens18", "node-interfaces: [two=ens18]")]
    [InlineData("track_interface { eth1 }", "", "interface:eth1,node=one")]
    [InlineData("notify_master \"/bin/x 1\"", "notify_master \"/bin/x 2\"", "[\"master=/bin/x 1,node=one\", \"master=/bin/x 2,node=two\"]")]
    [InlineData("priority 90", "nopreempt", "no-preempt: true")]
    [InlineData("unicast_peer {; 10.0.0.12; 10.0.0.13; }", "unicast_peer {; 10.0.0.11/24; 10.0.0.13; }", "partners: [10.0.0.13]")]
    public void Two_hosts_that_differ_become_one_floating_VIP(string one, string two, string expected)
    {
        var import = Pair(one, two);

        Assert.Single(import.Objects);
        Assert.Contains(expected, Written(import), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("advert_int 2", "'advert'")]
    [InlineData("preempt_delay 30", "'preempt-delay'")]
    [InlineData("virtual_routes { 10.9.0.0/16 via 10.0.0.254 }", "'routes'")]
    [InlineData("virtual_ipaddress_excluded { 10.0.0.2 }", "different addresses")]
    public void A_difference_that_nodes_cannot_have_gets_a_note(string two, string expected) =>
        Assert.Contains(expected, Assert.Single(Pair("", two).Notes).Message, StringComparison.Ordinal);

    private static Imported Read(params (string Node, string Text)[] hosts) => KeepalivedImportTests.Import(hosts);

    private static Imported Pair(string one, string two) => Read(("one", Configuration("", one)), ("two", Configuration("", two)));

    private static string Configuration(string definitions, string lines) =>
        $"{definitions}; vrrp_instance VI_1 {{; interface eth0; virtual_router_id 1; virtual_ipaddress {{ 10.0.0.1 }}; {lines}; }}"
            .Replace("; ", "\n", StringComparison.Ordinal);
}
