using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class PublishedPortSyntaxTests
{
    [Theory]
    [InlineData("127.0.0.1:8080:80")]
    [InlineData("web=10.0.0.0/8:8080:80/udp")]
    [InlineData("[::1]:8080:80")]
    [InlineData("[2001:db8::/32]:1-3:7-9/udp")]
    [InlineData("0.0.0.0:53:53")]
    [InlineData("[::]:1-65535:1-65535")]
    [InlineData("5000-5099")]
    public void A_port_is_written_as_it_was_read(string spec) => Assert.Equal(spec, PortSpecs.Parse(spec, PublishMode.Ingress).Spec());

    [Theory]
    [InlineData("1.2:80:80", "is not an IPv4 address")]
    [InlineData("::1:80:80", "in brackets")]
    [InlineData("10.0.0.1/8:80:80", "or a subnet")]
    [InlineData("224.0.0.1:80:80", "multicast")]
    [InlineData("80-81:80", "differ in length")]
    [InlineData("90-80", "not a port number")]
    [InlineData("web=80-81", "cannot have a name")]
    [InlineData("127.0.0.53:53:53/udp", "DNS resolver")]
    [InlineData("169.254.53.53:50-60:50-60", "DNS resolver")]
    [InlineData("80-90:80-90 127.0.0.1:85:1", "port 85 is published twice")]
    [InlineData("10.0.0.0/8:80:80 10.1.1.1:80:81", "port 80 is published twice")]
    public void Bad_ports_are_refused(string specs, string message) => Assert.Contains(message,
        Assert.Throws<RegistryException>(() => PortSpecs.Parse(specs.Split(' '), PublishMode.Ingress)).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("10.0.0.1:80:80 10.0.0.2:80:81")]
    [InlineData("0.0.0.0:80:80 [::]:80:81")]
    [InlineData("80-89:80-89 90:90 85:85/udp")]
    public void Ports_on_different_addresses_or_protocols_do_not_clash(string specs) =>
        Assert.Equal(specs.Split(' '), PortSpecs.Parse(specs.Split(' '), PublishMode.Ingress).Select(port => port.Spec()));
}
