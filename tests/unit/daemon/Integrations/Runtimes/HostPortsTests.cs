using OverlayNet.Contracts;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public sealed class HostPortsTests
{
    private static HostPorts Parse(string text) => HostPorts.Parse(text, out var problem) ?? throw new FormatException(problem);

    [Theory]
    [InlineData("8080:80")]
    [InlineData("127.0.0.1:53:5353/udp")]
    [InlineData("[2001:db8::1]:65534-65535:1-2")]
    [InlineData("[::]:80:80")]
    public void The_stored_form_is_read_back(string text) => Assert.Equal(text, Parse(text).ToString());

    [Theory]
    [InlineData("80")]
    [InlineData("0:80")]
    [InlineData("1-3:1-2")]
    [InlineData("3-1:3-1")]
    [InlineData("1:80:80")]
    [InlineData("localhost:80:80")]
    [InlineData("80:80/sctp")]
    public void A_malformed_entry_has_a_reason(string text)
    {
        Assert.Null(HostPorts.Parse(text, out var problem));
        Assert.NotEmpty(problem);
    }

    [Theory]
    [InlineData("80:80", "127.0.0.1:80:81", true)]
    [InlineData("80:80", "[::1]:80:80", true)]
    [InlineData("0.0.0.0:80:80", "192.0.2.1:80:80", true)]
    [InlineData("80-89:80-89", "89:80", true)]
    [InlineData("80-89:80-89", "90:80", false)]
    [InlineData("80:80", "80:80/udp", false)]
    [InlineData("0.0.0.0:80:80", "[::]:80:80", false)]
    [InlineData("127.0.0.1:80:80", "192.0.2.1:80:80", false)]
    public void Ports_overlap_as_sockets_would(string one, string other, bool overlap) =>
        Assert.Equal((overlap, overlap), (Parse(one).Overlaps(Parse(other)), Parse(other).Overlaps(Parse(one))));

    [Fact]
    public void A_port_without_an_address_beside_the_same_on_all_IPv6_addresses_is_for_IPv4()
    {
        var given = ((string[])["9200:80", "[::]:9200:80", "9300:80"]).Select(text => HostPorts.Parse(text, out _)!);

        Assert.Equal(["0.0.0.0:9200:80", "[::]:9200:80", "9300:80"], HostPorts.Entries(HostPorts.AddTo([], given)));
    }

    [Fact]
    public void Neighbours_are_merged_and_a_long_list_fits_the_limit_of_a_label()
    {
        Assert.Equal("80-81:90-91,82:80", HostPorts.AddTo([], [Parse("81:91"), Parse("82:80"), Parse("80:90")])[HostPorts.Label]);

        var many = Enumerable.Range(10000, 500).Select(port => $"[2001:db8:1111:2222:3333:4444:5555:6666]:{port}:80/udp").ToList();
        var labels = HostPorts.AddTo([], many.Select(Parse));
        Assert.All(labels.Values, value => Assert.InRange(value.Length, 1, 4096));
        Assert.Equal(many, HostPorts.Entries(labels));
    }
}
