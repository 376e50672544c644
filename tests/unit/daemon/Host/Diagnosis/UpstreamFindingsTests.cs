using System.Net;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Dns;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Diagnosis;

public sealed class UpstreamFindingsTests
{
    [Fact]
    public void A_rejecting_server_is_a_warning_unless_it_is_part_of_an_outage()
    {
        var server = IPEndPoint.Parse("192.0.2.9:53");

        Assert.Equal("warning", Assert.Single(UpstreamFindings.OfRejecting([server], [])).Severity);
        Assert.Empty(UpstreamFindings.OfRejecting([server], [new DnsOutage("", [(server, UpstreamFault.Rejecting)])]));
    }

    [Theory]
    [InlineData("192.0.2.9", UpstreamFault.Loop, 1, "192.0.2.9:53 forwards queries back to this node")]
    [InlineData("192.0.2.9", UpstreamFault.Rejecting, 1, "192.0.2.9:53 answers only with errors")]
    [InlineData("10.96.0.9", UpstreamFault.Down, 1, "its address is in the subnet of network 'app'")]
    [InlineData(null, UpstreamFault.Down, 0, "this node's own resolver")]
    public void An_outage_is_an_error_that_names_its_cause(string? server, UpstreamFault fault, int upstreams, string cause)
    {
        var outage = new DnsOutage("", server is null ? [] : [(new IPEndPoint(IPAddress.Parse(server), 53), fault)]);

        var finding = Assert.Single(UpstreamFindings.Of([outage], upstreams, With([])));

        Assert.Equal("error", finding.Severity);
        Assert.Contains(cause, finding.Message, StringComparison.Ordinal);
    }
}
