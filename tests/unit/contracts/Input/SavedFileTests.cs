using System.Text;

namespace OverlayNet.UnitTests.Input;

/// <summary>Files as editors save them, and as people paste them.</summary>
public sealed class SavedFileTests : ReaderFixture
{
    [Theory]
    [MemberData(nameof(Formats))]
    public void Encodings_and_line_endings_change_nothing(string format)
    {
        var (text, clean) = (SampleFiles.ByFormat[format], Read(format, SampleFiles.ByFormat[format]));
        Assert.NotEmpty(clean.Result ?? "");
        foreach (var encoding in new[]
        {
            Encoding.UTF8, Encoding.Unicode, Encoding.BigEndianUnicode, new UnicodeEncoding(false, false), Encoding.UTF32, Encoding.Latin1,
        })
            Assert.All(["\n", "\r\n", "\r", "\r\r\n"], ending => Assert.Equal(clean, Read(format, text.Replace("\n", ending), encoding)));
        Assert.Equal(clean, Read(format, text.Replace("\n", "\n\ufeff")));
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public void A_Markdown_fence_is_named(string format) => Assert.Matches("input(:|, line )1:.*Markdown code fence",
        Read(format, $"```text\n{SampleFiles.ByFormat[format]}\n```\n").Messages);

    [Theory]
    [InlineData("cluster", "networks:\n_ app: {}")]
    [InlineData("cluster", "networks:\n  app: {mtu:_1400}")]
    [InlineData("cluster", "networks:\n  app: {subnet: 10.1._0.0/24}")]
    [InlineData("compose", "services: {a: {}}\n__networks: {}")]
    [InlineData("compose", "services:\n  web: {ports:_80}")]
    [InlineData("compose", "services:\n  web: {expose: [80_]}")]
    [InlineData("configuration", "node:\n  name:_a\n  dc: b")]
    [InlineData("configuration", "log:\n  level: info_")]
    [InlineData("swarm", "[\n_{}]")]
    [InlineData("consul-json", "{\n\"name\":_\"a\"}")]
    [InlineData("consul-json", "{\"name\": \"a\",\n\"port_\": 80}")]
    [InlineData("keepalived", "a {\n__priority 5\n}")]
    [InlineData("consul-json", "{\n\"service_\": {}}")]
    public void A_non_breaking_space_is_named(string format, string text) =>
        Assert.Matches("input(:|, line )2:.*non-breaking space", Read(format, text.Replace('_', '\u00a0')).Messages);

    [Theory]
    [InlineData("cluster", "networks:\n  app:\n  \tmtu: 1400")]
    [InlineData("compose", "services:\n  web:\n\timage: a")]
    [InlineData("configuration", "node:\n  name: a\n\tdc: b")]
    [InlineData("consul-json", "{\n\n\"name\": \"a\tb\"}")]
    [InlineData("compose", "services:\n  a:\n    ports: [\"80\t:80\"]")]
    [InlineData("env", "=====\nA=1\nB\tC=2")]
    public void A_tab_is_named(string format, string text) => AssertRefused(format, text, 3, " tab");

    [Fact]
    public void Tabs_and_pasted_characters_are_accepted_where_they_are_valid()
    {
        Assert.Contains("web:",
            Accepted("compose", "# a\u00a0b\nservices:\n  web:\n    command: |\n      a:\n      \tb\u00a0\n      ```\n"));
        Assert.Equal("[node.name, a]", Accepted("configuration", "node:\n  \tname: a"));
        Assert.Equal("[node.name, a]", Accepted("configuration", "node:\n\tname: a"));
    }

    [Theory]
    [InlineData("compose", "dnsrr udp true host}")]
    [InlineData("swarm", "dnsrr tcp host Spec Name Ports Subnet")]
    [InlineData("consul-hcl", "service https localhost interval true false")]
    [InlineData("consul-json", "services name address port")]
    [InlineData("keepalived", "TCP")]
    public void Letter_case_is_ignored_where_the_files_own_program_ignores_it(string format, string words)
    {
        var text = SampleFiles.ByFormat[format];
        Assert.All(words.Split(' '), word => Assert.All([word.ToUpperInvariant(), word.ToLowerInvariant()],
            other => Assert.Equal(Accepted(format, text), Accepted(format, text.Replace(word, other)))));
    }

    [Fact]
    public void A_file_in_two_encodings_is_read_or_refused()
    {
        Assert.Equal("é… ü€", Contracts.SavedText.Read([.. "é"u8, 0x85, 0x20, 0xfc, .. "€"u8]));

        File.WriteAllBytes(PathOf("mixed"), [.. Encoding.Unicode.GetBytes("\ufeffone\n"), .. "appended\n"u8]);
        Assert.Contains("mixed:2:1: the file changes from UTF-16 to UTF-8", Read("keepalived", "include mixed").Messages);
    }

    [Theory]
    [InlineData("one\r\n", "even")]
    [InlineData("one\r\n", "odd")]
    [InlineData("one", "\neven!")]
    [InlineData("one\n# 配置文件", "")]
    [InlineData("one\n# настройки", "")]
    [InlineData("one\n\n", "")]
    public void Appended_text_without_a_final_newline_is_not_lost(string saved, string appended) =>
        Assert.All([Encoding.Unicode, Encoding.BigEndianUnicode], encoding => Assert.Equal(appended != "",
            Contracts.SavedText.IsMixed([.. encoding.GetBytes('\ufeff' + saved), .. Encoding.UTF8.GetBytes(appended)])));

    [Theory]
    [InlineData("configuration", "log:\n  # level: info\nnode.name: a\n\0\0", "[node.name, a]")]
    [InlineData("compose", "x-a: &a {expose: [80]}\n---\nservices: {web: *a }", "ports: [80]")]
    [InlineData("consul-hcl", """service { name = "a" port = 0x50 }""", "ports: [80]")]
    [InlineData("consul-hcl", """service { name = "a" tags = ["${f("x")}"] }""", """${f(\"x\")}""")]
    [InlineData("consul-hcl", """service { name = "\x61\142\U00000063" }""", " abc:")]
    [InlineData("compose", "services:\n  a:\n    expose: [\n      80\n    ]\n    command: \"\n      run\n    \"\n  b: {}", "ports: [80]")]
    [InlineData("cluster", "networks:\n  a: {\n    mtu: 1400\n  }  # comment", "mtu: 1400")]
    [InlineData("cluster", "networks:\n  a:\n    labels:\n      k: |- # comment\n        {\n\n        }", @"{\n\n}")]
    [InlineData("compose", "services:\n  a:\n    command: \"sh \\\"\n    x\n    \" # c\n    expose: [\n    80, # ]\n81\n]# c", "[80, 81]")]
    [InlineData("compose", "services:\n  a:\n    command: [log, -, 'it''s]', -]\n    expose:\n    - \"80\"# c", "ports: [80]")]
    [InlineData("cluster", "networks:\n  a:\n    labels:\n      k: |-\n        [\n        -]\n  b: {\n  mtu: 1400\n  }", @"[\n-]")]
    [InlineData("consul-json", """{"name": "a", "port": 80.0}""", "ports: [80]")]
    [InlineData("consul-hcl", """service { name = "a" port = 0120 }""", "ports: [80]")]
    [InlineData("cluster", "networks:\n  a:\n    labels:\n      k: |-\n        \n        a\n      l: >\n         \n    mtu: 1400", @"\na")]
    [InlineData("compose", "services:\n  a:\n    command:\n    |\n      a\n# c\n\t\n    expose: [80,#c\n      81]", "[80, 81]")]
    [InlineData("cluster", "x-k: &k k\nnetworks:\n  a:\n    labels:\n      *k: \"it\\'s\"", "it's")]
    [InlineData("consul-json", """{"name": "a", "kind": "typical", "port": 80, "meta": {"k": null, "l": "v"}}""", "meta=k=,")]
    [InlineData("compose", "services: {a: {expose: [0120, 0x51, 8_2, 83.0, 0o124, '085']}}", "[80, 81, 82, 83, 84, 85]")]
    [InlineData("compose", "services:\n  a:\n    command: >-#c\n      a\n    x-a: [&x \"a]\",\n    b]\n    expose: [80]", "[80]")]
    [InlineData("compose", "services: {a: {labels: {k: '${UNSET:-a{b}'}, expose: [80]}}", "[80]")]
    [InlineData("consul-hcl", """service { name = "a" tags = ["\xc3\xa9\303\251\u00e9"] }""", "ééé")]
    [InlineData("cluster", "networks: {a: {labels: [{k: v, l: w}]}}", "l: w")]
    public void Unusual_but_valid_syntax_is_read(string format, string text, string expected) =>
        Assert.Contains(expected, Accepted(format, text));

    [Theory]
    [InlineData("ab'cd", "ab'cd")]
    [InlineData(@"ab\cd", @"ab\cd")]
    [InlineData("'abcd'", "'abcd'")]
    [InlineData("\"a}b{c\"", "a}b{c")]
    [InlineData("a$b} track_interface {", "a$b")]
    [InlineData("\"a b\\c\"", @"a b\c")]
    public void A_password_is_read_as_keepalived_reads_it(string written, string expected) => Assert.Equal(expected,
        Tools.Files.ClusterFileTests.Read(Accepted("keepalived", "vrrp_instance a {\ninterface e\nvirtual_router_id 1\n" +
            $"virtual_ipaddress {{ 10.0.0.1 }}\nauthentication {{\nauth_type PASS\nauth_pass {written}\n}}\n}}"))
            .Objects[0].Wanted.Vip!.AuthPass);

    [Theory]
    [InlineData("compose", "services:\n  a: {Ports: [80]}", "'Ports'")]
    [InlineData("consul-hcl", "service { name = \"a\"\nprot = 80 }", "'prot'")]
    [InlineData("consul-hcl", "service { name = \"a\" port = 80 }\nservice { name = \"a\" port = 81 }", "the ID 'a'")]
    [InlineData("consul-json", "\n[]", "JSON value")]
    [InlineData("keepalived", "virtual_server 10.0.0.1 80 {\nreal_server 10.0.0.010 80\n}", "not an IP address")]
    [InlineData("cluster", "networks:\n  a: {labels: {'a=b': c}}", "contains '='")]
    public void What_the_files_own_program_would_not_use_is_named(string format, string text, string expected) =>
        Assert.Matches($"input:2:.*{expected}", Read(format, text).Messages);

    [Fact]
    public async Task Hidden_files_are_read_as_Consul_reads_them_except_those_of_editors()
    {
        Directory.CreateDirectory(PathOf("consul.d"));
        Write("consul.d/.web.json", """{"service": {"name": "web", "address": "192.0.2.9", "port": 80}}""");
        Write("consul.d/._web.json", "\0attributes");
        File.CreateSymbolicLink(PathOf("consul.d/.#web.json"), "lock");

        var (code, output, _) = await Tools.Cli.Run(["--socket", PathOf("absent.sock"), "import", "consul", PathOf("consul.d")]);

        Assert.Equal(0, code);
        Assert.Contains("192.0.2.9:80", output);
    }

    [Theory]
    [InlineData("include address.inc")]
    [InlineData("~SEQ(I, 1, 2) 10.0.0.${I}")]
    [InlineData("~LST({I}, {1}, {2}) 10.0.0.${I}")]
    [InlineData("@host 10.0.0.1")]
    [InlineData("@other 10.0.0.2 }\n10.0.0.1")]
    [InlineData("$A=10.0.0.1\n$A")]
    public void What_follows_a_brace_is_a_line_of_its_own_to_keepalived(string line)
    {
        const string head = "vrrp_instance a {\ninterface e\nvirtual_router_id 1\nvirtual_ipaddress {";
        Write("address.inc", "10.0.0.1");

        Assert.Equal(Accepted("keepalived", $"{head}\n{line}\n}}}}"), Accepted("keepalived", $"{head} {line}\n}}}}"));
    }

    [Theory]
    [InlineData("{expose: [81]}", "[80, 81, 82]")]
    [InlineData("{expose: !override [81]}", "[81, 82]")]
    [InlineData("!override {expose: [81]}", "[81, 82]")]
    [InlineData("null", "[80, 82]")]
    public void The_documents_of_an_extended_file_are_merged(string second, string ports)
    {
        Write("base.yaml", $"services: {{b: {{expose: [80]}}}}\n---\nservices: {{b: {second}}}");

        Assert.Contains(ports, Accepted("compose", "services: {a: {extends: {file: base.yaml, service: b}, expose: [82]}}"));
    }

    [Theory]
    [InlineData("10.0.0.1 \\\n# 10.0.0.2 \\")]
    [InlineData("10.0.0.1 ! first \\")]
    [InlineData("10.0.0.1 \\ # first")]
    public void A_comment_does_not_end_a_keepalived_definition(string lines) => Assert.Matches("(?s)10.0.0.1.*10.0.0.3", Accepted(
        "keepalived", $"$A= \\\n{lines}\n10.0.0.3\nvrrp_instance a {{\ninterface e\nvirtual_router_id 1\nvirtual_ipaddress {{ $A }}\n}}"));
}
