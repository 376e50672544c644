using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Daemon.Hosting;

namespace OverlayNet.UnitTests.Daemon.Hosting;

public sealed class TextLogFormatterTests
{
    [Theory]
    [InlineData("OverlayNet.Daemon.FloatingVips.VipNotifier", "floating-vips")]
    [InlineData("OverlayNet.Daemon.Hosting.Member", "daemon")]
    [InlineData("OverlayNet.Dns.DnsServer", "dns")]
    [InlineData("Microsoft.AspNetCore.Server.Kestrel", "http")]
    public void A_line_names_a_component_instead_of_a_class(string category, string component) =>
        Assert.Equal($"TIME warn: {component}[7] text\n", Line(category, "text"));

    [Fact]
    public void Control_characters_cannot_forge_a_line() =>
        Assert.Equal("TIME warn: dns[7] a b [2J\n", Line("OverlayNet.Dns.DnsServer", "a\nb\e[2J"));

    [Fact]
    public void Only_a_bug_or_the_debug_level_shows_a_stack_trace()
    {
        const string Category = "OverlayNet.Dns.DnsServer";

        Assert.Equal("TIME warn: dns[7] failed: timed out\n", Line(Category, "failed", new TaskCanceledException()));
        Assert.Contains("(stack trace: ", Line(Category, "failed", new TaskCanceledException(), debug: true), StringComparison.Ordinal);
        Assert.Contains("(stack trace: ", Line(Category, "failed", new KeyNotFoundException()), StringComparison.Ordinal);
    }

    private static string Line(string category, string message, Exception? error = null, bool debug = false)
    {
        using var output = new StringWriter();
        new TextLogFormatter(TimeProvider.System, "'TIME'", debug)
            .Write(new LogEntry<string>(LogLevel.Warning, category, 7, message, error, (text, _) => text), null, output);
        return output.ToString();
    }
}
