using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import;
using OverlayNet.Tools.Import.Keepalived;
using OverlayNet.UnitTests.Tools.Files;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>keepalived's configuration is read as keepalived reads it, and what has no place here is said.</summary>
public sealed class KeepalivedImportTests
{
    private const string Pair =
        """
        ! a pair of directors
        global_defs {
            router_id lb   # of no use here
            script_user keepalived_script
        }
        $PREFIX=192.0.2
        vrrp_script alive {
            script "sh -c 'killall -0 haproxy'"
            interval 2
            weight -30
            fall 2
        }
        vrrp_script deep {
            script "/usr/bin/test -d /run"
            interval 5
        }
        vrrp_instance VI_1
        {
            state BACKUP
            interface eth0
            virtual_router_id 51
        @one priority 150
        @two priority 100
            advert_int 2
            authentication { 
                auth_type PASS 
                auth_pass secret-and-long
            }
            virtual_ipaddress {
                ${PREFIX}.100/24 dev eth0
            }
            virtual_ipaddress_excluded { 192.0.2.101/24 }
            track_interface { 
                eth0
                eth1 weight -10
            }
            track_script { 
                alive
                deep
            }
            smtp_alert
        }
        virtual_server 192.0.2.100 443 {
            delay_loop 6
            lb_algo wlc
            lb_kind DR
            persistence_timeout
            protocol TCP
            sorry_server 192.0.2.99 443
            real_server 192.0.2.31 8443 {
                weight 2
                SSL_GET { 
                    url { path /ready 
                          status_code 200 204 }
                    connect_timeout 3
                    retry 2
                }
            }
        }
        """;

    [Fact]
    public void Two_hosts_become_two_nodes_with_their_priorities()
    {
        var import = Import(("one", Pair), ("two", Pair));

        Assert.Equal(
            """
            networks:
              lan: {}
            services:
              https:
                network: lan
                ports: ["192.0.2.100:443:443"]
                backends: ["192.0.2.31:8443,weight=2"]
                scheduler: wlc
                affinity: 360
                health: https:/ready
                health-interval: 6s
                health-timeout: 3s
                health-failures: 3
                health-successes: 1
                health-options: ["status=200,204"]
            vips:
              vi-1:
                addresses: [192.0.2.100/24]
                excluded-addresses: [192.0.2.101/24]
                vrid: 51
                interface: eth0
                mode: vrrp
                priorities: [one=150, two=100]
                vrrp-version: 2
                advert: 2000
                auth-pass: secret-a
                script-user: keepalived_script
                tracks:
                  - "interface:eth1,weight=-10"
                  - "command:sh -c 'killall -0 haproxy',weight=-30,interval=2000,fall=2"
                  - "command:/usr/bin/test -d /run,interval=5000"

            """, Written(import));
        Assert.Equal(["lb_kind", "sorry_server", "smtp_alert"],
            new[] { "lb_kind", "sorry_server", "smtp_alert" }.Where(
                word => import.Notes.Any(note => note.Message.Contains(word, StringComparison.Ordinal))));
    }

    [Theory]
    [InlineData("10.0.0.1", "ports: [80, \"443@https\", \"53/udp@dns\"]", "ports: [443]")]
    [InlineData("10.0.0.1\n10.0.0.2", "ports: [\"10.0.0.1:80:80\"]", "ports: [\"10.0.0.1:53:53/udp\"]")]
    public void Several_virtual_servers_answer_only_on_their_own_address(string addresses, string expected, string also)
    {
        static string Server(int port, string protocol) =>
            $"virtual_server 10.0.0.1 {port} {{\nprotocol {protocol}\nreal_server 10.1.0.1 {port} {{\n}}\n}}\n";
        var written = Written(Import(("host",
            $"vrrp_instance a {{\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {{\n{addresses}\n}}\n}}\n"
            + Server(80, "TCP") + Server(443, "TCP") + Server(53, "UDP"))));

        Assert.All([expected, also], text => Assert.Contains(text, written, StringComparison.Ordinal));
        Assert.DoesNotContain("\"80:80", written, StringComparison.Ordinal);
    }

    [Fact]
    public void Parameters_conditions_sequences_and_lists_are_written_out()
    {
        var lines = Lines(
            """
            $A=10.2.${B}
            $B=0
            ${A}.1   ! comment
            $B=7
            ${A}.2 # comment
            @host one
            @^host two
            @other three
            "a # b" ${UNKNOWN} $UNKNOWN
            ~SEQ(I, 0, 2) s${I}
            ~SEQx(I2, 0x90, 0x10, 0xb0) x${I2}
            ~LST({P, Q}, {1,2}, {3,4}) ~SEQ(R, 2) l${P}${Q}${R}
            $INSTANCE= \
              block ${NUM} { \
              @host inner \
              }
            $NUM=5
            $INSTANCE
            x${_HASH}y
            """);

        Assert.Equal(["10.2.0.1", "10.2.7.2", "one", "\"a # b\" ${UNKNOWN} $UNKNOWN", "s0", "s1", "s2", "x90", "xa0", "xb0", "l121", "l122",
            "l341", "l342", "block 5 {", "inner", "}", "x#y"], lines);
    }

    [Theory]
    [InlineData("~LST (N, 10, 20, 30) a${N}", "a10 a20 a30")]
    [InlineData("~LST({A,B},{1,2},{3}) a${A}${B}", "a12 a3")]
    [InlineData("~SEQ(N,010,011) a${N}", "a8 a9")]
    public void Unusual_sequences_are_read_as_keepalived_reads_them(string text, string expected) =>
        Assert.Equal(expected.Split(' '), Lines(text));

    [Fact]
    public void An_instance_that_joins_one_with_another_name_is_reported()
    {
        const string block = " {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress { 10.0.0.1 }\n}";
        var import = Import(("one", "vrrp_instance web" + block), ("two", "vrrp_instance front" + block));

        Assert.StartsWith("'front' is named 'web'", Assert.Single(import.Renamed).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Includes_are_found_beside_the_file_that_has_them()
    {
        using var folder = new TempDirectory();
        Directory.CreateDirectory(folder.File("conf.d"));
        File.WriteAllText(folder.File("conf.d/b.conf"), "b\ninclude more/*.inc");
        File.WriteAllText(folder.File("conf.d/a.conf"), "a");
        Directory.CreateDirectory(folder.File("conf.d/more"));
        File.WriteAllText(folder.File("conf.d/more/c.inc"), "c");
        var notes = new Imported();
        var text = new KeepalivedText("host", notes);
        text.Read(folder.File("keepalived.conf"), "include conf.d/*.{conf,cfg}\nincluder missing/*.conf\nend");

        Assert.Equal(["a", "b", "c", "end"], text.Lines.Select(line => line.Text));
        Assert.Contains("missing", Assert.Single(notes.Notes).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("vrrp_instance A {\n interface eth0\n", "never closed")]
    [InlineData("}\n", "has no matching")]
    public void Braces_that_do_not_match_are_refused(string text, string why)
    {
        var problems = new List<Problem>();
        new KeepalivedImport(new Imported()).Read("host", "x.conf", text, problems);

        Assert.Contains(why, Assert.Single(problems).Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Each_sample_of_keepalived_itself_is_imported_or_refused_with_the_reason()
    {
        var samples = Samples();
        Assert.NotEmpty(samples);
        Assert.All(samples, sample =>
        {
            var (import, problems) = (new Imported(), new List<Problem>());
            var reader = new KeepalivedImport(import);
            reader.Read("host", sample, import.Input.Read(sample), problems);
            reader.Finish(null);
            Assert.Empty(problems);
            Assert.True(import.Objects.Count > 0 || import.Notes.Count > 0, "neither objects nor a reason");
            var written = Written(import);
            var refused = ClusterFileTests.Read(written).Problems;
            Assert.True(refused.Count == 0, $"{string.Join('\n', refused)}\n{written}");
        });
    }

    [Theory]
    [InlineData("virtual_routes", "src 10.0.0.1 10.9.0.0/24 via 10.0.0.254", "10.9.0.0/24,via=10.0.0.254,source=10.0.0.1")]
    [InlineData("virtual_routes", "via 10.0.0.254 to 10.9.0.1", "10.9.0.1/32,via=10.0.0.254")]
    [InlineData("virtual_routes", "default via fd00::1 table 7", "::/0,via=fd00::1,table=7")]
    [InlineData("virtual_routes", "10.9.0.0/24 dev eth1 table uplink", null)]
    [InlineData("virtual_routes", "10.9.0.0/24 dev eth1 mtu 1400", null)]
    [InlineData("virtual_routes", "10.9.0.0/24 dev eth1 scope link", "10.9.0.0/24,interface=eth1")]
    [InlineData("virtual_routes", "10.9.0.0/24 dev eth1 scope site", null)]
    [InlineData("virtual_rules", "from 10.0.0.1 lookup 2 priority 9", "from:10.0.0.1/32,table=2,priority=9")]
    [InlineData("virtual_rules", "to 10.0.0./24 table 2", null)]
    [InlineData("virtual_rules", "from 10.0.0.0/24 to 10.9.0.0/24 table 2", null)]
    [InlineData("virtual_rules", "from 10.0.0.0/24 fwmark 1 table 2", null)]
    public void A_route_or_rule_is_carried_over_whole_or_named(string block, string line, string? expected)
    {
        var import = Import(("host",
            $"vrrp_instance a {{\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {{\n10.0.0.1\n}}\n{block} {{\n{line}\n}}\n}}\n"));

        Assert.Equal(expected is null ? 1 : 0, import.Notes.Count);
        if (expected is null)
            Assert.DoesNotMatch("routes:|rules:", Written(import));
        else
            Assert.Contains($"[\"{expected}\"]", Written(import), StringComparison.Ordinal);
    }

    [Fact]
    public void Instances_that_stand_in_a_sync_group_without_its_group_block_are_named()
    {
        var import = Import(("host", "vrrp_sync_group pair {\nVI_1\nVI_2\n}\n"));

        Assert.Equal(2, import.Notes.Count);
    }

    private static IEnumerable<string> Lines(string text)
    {
        var lines = new KeepalivedText("host", new Imported());
        lines.Read("keepalived.conf", text);
        return lines.Lines.Select(line => line.Text);
    }

    internal static Imported Import(params (string Node, string Text)[] hosts)
    {
        var (import, problems) = (new Imported(), new List<Problem>());
        var reader = new KeepalivedImport(import);
        foreach (var (node, text) in hosts)
            reader.Read(node, $"{node}.conf", text, problems);
        reader.Finish(null);
        Assert.Empty(problems);
        return import;
    }

    internal static string[] Samples()
    {
        var folder = new[] { "/usr/share/doc/keepalived/samples",
            "/var/cache/overlaynet-test/keepalived/usr/share/doc/keepalived/samples" }.FirstOrDefault(Directory.Exists);
        Assert.True(folder is not null, "keepalived's samples are not there: tools/install-packages unit");
        return Directory.GetFiles(folder, "keepalived.conf*");
    }

    internal static string Written(Imported import)
    {
        var text = new StringWriter();
        ClusterFileWriter.Write(text, import.Objects);
        return text.ToString();
    }
}
