using System.Diagnostics;
using OverlayNet.Contracts.Input;
using OverlayNet.TestHarness;
using OverlayNet.UnitTests.Tools;

namespace OverlayNet.UnitTests.Input;

/// <summary>Input past a limit is refused with its file, line and limit. Input within the limits is read whole.</summary>
public sealed class InputLimitTests : ReaderFixture
{
    [Theory]
    [InlineData("64 MiB", "apply", "-f")]
    [InlineData("64 MiB", "import", "compose")]
    [InlineData("64 MiB", "import", "swarm")]
    [InlineData("64 MiB", "import", "consul")]
    [InlineData("64 MiB", "import", "keepalived")]
    [InlineData("1 MiB", "join", "--token-file")]
    public async Task An_endless_file_ends_a_command_with_exit_code_2(string limit, params string[] command)
    {
        var (code, output, error) = await Cli.Run(["--socket", PathOf("absent.sock"), .. command, "/dev/zero"]);

        Assert.Equal((2, ""), (code, output));
        Assert.Matches($"/dev/zero:1:1: .* limit of {limit}\nremedy: ", error);
    }

    [Theory]
    [MemberData(nameof(Formats))]
    public void A_NUL_byte_does_not_end_a_file(string format) => AssertRefused(format, "\n\n\n\n\0a", 5, "NUL byte");

    [Theory]
    [InlineData("cluster", "a: ", "[")]
    [InlineData("compose", "a: ", "{a: ")]
    [InlineData("configuration", "", "- ")]
    [InlineData("swarm", "", "[")]
    [InlineData("consul-json", "", "{\"a\":")]
    [InlineData("consul-hcl", "a = ", "[")]
    [InlineData("consul-hcl", "", "a {")]
    [InlineData("consul-hcl", "", "label ")]
    [InlineData("keepalived", "", "a { ")]
    [InlineData("keepalived", "", "~SEQ(I,1) ")]
    [InlineData("keepalived", "include ", "{a}")]
    [InlineData("env", "A=", "${B:-", "}")]
    public void Nesting(string format, string head, string open, string close = "") =>
        AssertRefused(format, $"\n{head}{Each(20_000, _ => open)}{Each(20_000, _ => close)}", 2, "limit of 64 levels");

    [Theory]
    [InlineData("cluster")]
    [InlineData("compose")]
    [InlineData("configuration")]
    public void Aliases(string format)
    {
        AssertRefused(format, "x-0: &a0 a\n" + Each(9, n => $"x-{n}: &a{n} [{Each(10, _ => $"*a{n - 1}, ")}]\n"), 7, "1,000,000 values");
        AssertRefused(format, "x-0: &a0 a\n" + Each(99, n => $"x-{n}: &a{n} [*a{n - 1}]\n"), 65, "64 levels");
        AssertRefused(format, $"x-0: &a {new string('a', 99_999)}\nx-1: [{Each(400, _ => "*a, ")}]", 2, "32,000,000 characters");
        AssertRefused(format, "dns: &a\n  <<: *a\n", 2, "refers to itself");
    }

    [Theory]
    [InlineData("~SEQ(I, -9223372036854775807, 9223372036854775807) a", 1, "1,000,000 values")]
    [InlineData("~SEQ(I, 9999) ~SEQ(J, 9999) @other a", 1, "1,000,000 values")]
    [InlineData("$A=${B}\n$B=x${A}\n$A", 3, "refers to itself")]
    [InlineData("$A=${A}${A}\n$A", 2, "1,000,000 values")]
    [InlineData("virtual_server_group g {\n10.0.0.0/16 80\n}\nvirtual_server group g {}", 2, "4,096 addresses")]
    [InlineData("virtual_server ::/0 80 {}", 1, "4,096 addresses")]
    [InlineData("~SEQ(I, 99) virtual_server 10.0.0.0/20 ${I} {}", 1, "100,000 addresses")]
    public void Keepalived_expansions(string text, int line, string reason) => AssertRefused("keepalived", text, line, reason);

    [Fact]
    public void Counts_and_sizes()
    {
        AssertRefused("configuration", "\n" + new string('#', 1 << 20), 2, "limit of 1 MiB");
        AssertRefused("compose", $"a: [{new string(',', 1_000_001)}]", 1, "1,000,000 lines or values");
        AssertRefused("cluster", $"networks:\n  a: {{labels: [a={new string('b', 70_000)}]}}", 2, "65,536 bytes");
        AssertRefused("cluster", $"x-a: &a a={new string('b', 60_000)}\nnetworks: {{{Each(300, n => $"n{n}: {{labels: *a }}, ")}}}", 2,
            "16 MiB");
        AssertRefused("cluster", $"\nname: {new string('b', 70_000)}", 2, "65,536 bytes");
        AssertRefused("swarm", new string('\n', 2_000_001), 2_000_001, "2,000,000 lines or values");
        AssertRefused("keepalived", new string('}', 4_000_001), 1, "4,000,000 words");
        AssertRefused("keepalived", $"include {Each(30, _ => "{,}")}", 1, "200,000 file names");
        AssertRefused("keepalived", $"~SEQ(I, 30000) include {Write("empty", "")}", 1, "20,000 files");
        AssertRefused("env", "A=a\n" + Each(40, _ => "A=$A$A\n"), 25, "32,000,000 characters");
        AssertRefused("cluster", "networks:\n" + Each(40_000, n => $"  n{n}:\n"), 32_770, "32,768 entries");
        AssertRefused("cluster", "networks: {a: }\nvips:\n" + Each(32_768, n => $"  v{n}:\n"), 32_770, "32,768 objects");
        AssertRefused("cluster", $"services:\n  a: {{ports: [{Each(40_000, n => $"{n}, ")}]}}", 2, "32,768 entries");
        AssertRefused("compose", $"services:\n  a: {{expose: [{Each(4097, n => $"{n}, ")}]}}", 2, "4,096 ports");
        AssertRefused("compose", $"services:\n  a: {{links: [{Each(1025, n => $"'a:b{n}', ")}]}}", 2, "1,024 aliases");
    }

    [Fact]
    public void A_long_keepalived_file_or_range_is_not_cut_off()
    {
        Assert.Contains("192.0.2.31", Accepted("keepalived", $"a {{\n{Each(210_000, _ => "b\n")}}}\n{SampleFiles.VirtualServer}"));
        Assert.Contains("10.0.7.255:80", Accepted("keepalived", SampleFiles.VirtualServer.Replace("192.0.2.100", "10.0.0.0/21")));
    }

    [Fact]
    public void Includes_and_sequences_can_use_conditions_and_parameters()
    {
        Assert.Contains("192.0.2.31", Accepted("keepalived", "@other include input\n@host include ${_PWD}/part.inc"));
        Assert.Contains("port-82", Accepted("keepalived", "$N=82\n~SEQ(I, 81, $N) virtual_server ::9 ${I} { real_server ::8 80 }"));
    }

    [Fact]
    public void Cycles_are_found_under_any_name()
    {
        Directory.CreateSymbolicLink(PathOf("here"), ".");
        AssertRefused("keepalived", "\ninclude here/input", 2, "includes itself");
        AssertRefused("compose", "include: [here/input]", 1, "includes itself");
        AssertRefused("compose", "services:\n  a: {extends: {file: here/input, service: a}}", 2, "extends itself");
        Write("copy.conf", "include *.conf");
        Assert.Matches("copy.conf:1:1: .*copy.conf includes itself", Read("keepalived", "include *.conf").Messages);
    }

    [Fact]
    public async Task A_pipe_is_read_once_and_is_never_included()
    {
        await Process.Start("mkfifo", PathOf("pipe")).WaitForExitAsync();
        AssertRefused("keepalived", "include pipe", 1, "not a regular file");
        AssertRefused("compose", "include: [{path: part.yaml, env_file: pipe}]", 1, "not a regular file");
        AssertRefused("compose", "include: [pipe]", 1, "not a regular file");

        var (input, writing) = (new InputReader(), Task.Run(() => Write("pipe", "text")));
        var reading = Task.Run(() => input.Read(PathOf("pipe")) + input.Read(PathOf("./pipe")));
        Assert.Equal("texttext", await reading.WaitAsync(TimeSpan.FromMinutes(2)));
        await writing;
    }

    [Fact]
    public void The_wrong_file_does_not_flood_the_terminal()
    {
        Assert.EndsWith("\n900 more errors are not shown\n", Read("cluster", Each(1000, n => $"key{n}: 1\n")).Messages);
        Assert.Equal(100, Read("keepalived", Each(1000, _ => "a log line\n")).Messages.Count(c => c == '\n'));
        Assert.InRange(Read("cluster", $"? {new string('a', 1 << 20)}\n: 1").Messages.Length, 1, 2000);
    }

    [Fact]
    public void The_manual_lists_every_limit() => Assert.All(typeof(InputLimit).GetFields(),
        one => Assert.Contains($"| {one.GetValue(null)}", File.ReadAllText(Path.Combine(Tree.Root, "docs/reference/limits.md"))));

    [Theory]
    [InlineData("keepalived", "virtual_server 10.0.0.1 80 {\n", "real_server 10.1.0.1 #\n", "}")]
    [InlineData("consul-hcl", "", "service { name = \"a\" id = \"#\" port = # }\n", "")]
    public void An_import_notes_more_backends_than_apply_takes(string format, string head, string item, string tail) =>
        Assert.Contains("input:1:", Read(format, head + Each(257, n => item.Replace("#", $"{n}")) + tail).Messages.Split('\n')
            .Single(line => line.Contains("the limit of 256 external backends")));

    [Fact]
    public void A_firewall_in_JSON_has_the_same_limits() =>
        AssertRefused("iptables", "{\"nftables\":\n" + new string('[', 200), 2, "the limit of 64 levels");

    [Theory]
    [InlineData("x-a:\n", "  k#: {a: b, c: [d, e]}\n", "")]
    [InlineData("x-a:\n", "- k#: 'a, [b'\n", "x-b: c")]
    [InlineData("x-a: [\n", "  &a# \"[#, b\",\n", "  ]")]
    [InlineData("{\"x-a\": {\n", "\"k#\":[1, 2],\n", "}}")]
    public void A_long_list_or_mapping_is_refused_before_it_is_parsed_and_only_past_the_limit(string head, string item, string tail)
    {
        var (within, past) = (TextOf(InputLimit.Entries.Max), TextOf(InputLimit.Entries.Max + 1));

        Assert.InRange(Allocated(() => AssertRefused("cluster", past, InputLimit.Entries.Max + 2, "32,768 entries")), 0, 12 * past.Length);
        Accepted("cluster", within);

        string TextOf(int count) => head + Each(count, n => item.Replace("#", $"{n}")) + tail;
    }

    [Theory]
    [InlineData("[")]
    [InlineData("- ")]
    public void Deep_nesting_at_the_end_of_a_long_file_is_refused_before_it_is_parsed(string open)
    {
        var text = $"services:\n{Each(30_000, n => $"  s{n}: {{image: a}}\n")}x-a:\n  {Each(70, _ => open)}";

        Assert.InRange(Allocated(() => AssertRefused("compose", text, 30_003, "64 levels")), 0, 12 * text.Length);
    }

    [Fact]
    public void Sequences_that_multiply_are_refused_before_they_are_written_out()
    {
        const string text = "~SEQ(A, 2000) ~SEQ(B, 2000) line $A $B";

        Assert.InRange(Allocated(() => AssertRefused("keepalived", text, 1, "1,000,000 values")), 0, 4 << 20);
    }

    private static long Allocated(Action action)
    {
        var before = GC.GetAllocatedBytesForCurrentThread();
        action();
        return GC.GetAllocatedBytesForCurrentThread() - before;
    }
}
