using System.Net;
using OverlayNet.Dns;
using OverlayNet.Dns.Forward;

namespace OverlayNet.UnitTests.Dns;

public sealed class ResolvConfTests
{
    [Fact]
    public void ServersAreReadAsTheHostHasThem()
    {
        const string text = "# comment\nsearch example\nnameserver 192.0.2.1\nnameserver\t2001:db8::1 # two\nnameserver 127.0.0.53\n" +
            "nameserver 10.1.0.1\nnameserver nonsense\nnameserverx 192.0.2.9\nnameserver 192.0.2.1\n";
        var resolvers = ResolvConfReader.Read("f", [IPAddress.Parse("10.1.0.1")], _ => text);
        Assert.Equal(["192.0.2.1:53", "[2001:db8::1]:53", "127.0.0.53:53"], resolvers.Servers.Select(s => s.ToString()));
        Assert.Empty(resolvers.Substitutes);
        Assert.False(resolvers.Rotate || resolvers.UseTcp);
    }

    [Theory]
    [InlineData("search a.example b.example. # c.example\n", "a.example b.example")]
    [InlineData("search a.example\ndomain\tb.example\r\nsearch\n", "b.example")]
    [InlineData("search . a..example $(id) corp\n", "corp")]
    [InlineData("nameserver 192.0.2.1\n", "")]
    public void TheLastSearchListCounts(string text, string domains) =>
        Assert.Equal(domains, string.Join(' ', ResolvConfReader.SearchDomains(text)));

    [Theory]
    [InlineData("options ndots:3 rotate\noptions ndots:2 ndots:x\n# ndots:9\n", 2)]
    [InlineData("options rotate\n", 1)]
    public void TheLastNdotsCounts(string text, int ndots) => Assert.Equal(ndots, ResolvConfReader.Ndots(text));

    [Theory]
    [InlineData("nameserver 192.0.2.1\n", "node4.corp.example", "corp.example")]
    [InlineData("nameserver 192.0.2.1\n", "node4", "")]
    [InlineData("search .\n", "node4.corp.example", "")]
    public void WithoutASearchListTheHostNamesDomainCounts(string text, string hostName, string domains) =>
        Assert.Equal(domains, string.Join(' ', ResolvConfReader.SearchDomains(text, hostName)));

    [Fact]
    public void OnlyTheFirstThreeServersCount() => Assert.Equal(["192.0.2.1:53", "192.0.2.2:53", "192.0.2.3:53"],
        ResolvConfReader.Read("f", [], _ => string.Concat("1234".Select(i => $"nameserver 192.0.2.{i}\n")))
            .Servers.Select(s => s.ToString()));

    [Fact]
    public void IndentedLinesDoNotCount() => Assert.Equal("192.0.2.3:53",
        Assert.Single(ResolvConfReader.Read("f", [], _ => " nameserver 192.0.2.1\n\tnameserver 192.0.2.2\nnameserver 192.0.2.3\n").Servers)
            .ToString());

    [Fact]
    public void OptionsAreFollowed()
    {
        var resolvers = ResolvConfReader.Read("f", [], _ => "nameserver 192.0.2.1\noptions ndots:2 rotate\noptions use-vc\n");
        Assert.True(resolvers is { Rotate: true, UseTcp: true });
    }

    [Fact]
    public void TheStubIsAskedAndBehindItAreSubstitutes()
    {
        var resolvers = ResolvConfReader.Read("/etc/resolv.conf", [], path => path switch
        {
            "/etc/resolv.conf" => "nameserver 127.0.0.53\n",
            "/run/systemd/resolve/resolv.conf" => "nameserver 192.0.2.5\n",
            _ => null,
        });
        Assert.Equal(["127.0.0.53:53"], resolvers.Servers.Select(s => s.ToString()));
        Assert.Equal(["192.0.2.5:53"], resolvers.Substitutes.Select(s => s.ToString()));
    }

    [Theory]
    [InlineData(null)]
    [InlineData("search example\n")]
    public void AFileThatNamesNobodyMeansTheHostItself(string? text)
    {
        Assert.Equal(["127.0.0.1:53"], ResolvConfReader.Read("f", [], path => path == "f" ? text : null).Servers.Select(s => s.ToString()));
        Assert.Equal(HostResolvers.None, ResolvConfReader.Read("f", [IPAddress.Loopback], path => path == "f" ? text : null));
    }

    [Fact]
    public void AFileThatNamesOnlyUsLeavesTheSubstitutes()
    {
        var resolvers = ResolvConfReader.Read("f", [IPAddress.Parse("169.254.53.53")], path =>
            path == "f"
                ? "nameserver 169.254.53.53\n"
                : path.StartsWith("/run/systemd", StringComparison.Ordinal) ? "nameserver 169.254.53.53\nnameserver 192.0.2.5\n" : null);
        Assert.Empty(resolvers.Servers);
        Assert.Equal(["192.0.2.5:53"], resolvers.Substitutes.Select(s => s.ToString()));
    }

    [Fact]
    public void TheFileIsFollowed()
    {
        var path = Path.GetTempFileName();
        try
        {
            var time = new ManualTime();
            // The loopback address is ours: what else listens on this machine is not to be asked.
            var config = SampleConfig.Config with
            {
                FixedAddresses = [IPAddress.Loopback],
                Forward = new DnsForwardConfig { ResolvConfPath = path },
            };
            using var server = new DnsTestServer(config, time: time);
            Assert.Empty(server.Server.GetMetrics().Upstreams);
            File.WriteAllText(path, "nameserver 127.0.0.9\n");
            time.Advance(TimeSpan.FromSeconds(1));
            Assert.Equal(["127.0.0.9:53"], server.Server.GetMetrics().Upstreams.Select(u => u.Endpoint));
            File.Delete(path);
            time.Advance(TimeSpan.FromSeconds(1));
            Assert.Empty(server.Server.GetMetrics().Upstreams);
        }
        finally
        {
            File.Delete(path);
        }
    }
}
