using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.UnitTests.Tools;

public sealed class SshHostTests
{
    [Theory]
    [InlineData("ssh://My_Alias/", "My_Alias", null)]
    [InlineData("ssh://ci@node1:2222/run/a%20b.sock", "-p 2222 ci@node1", "/run/a b.sock")]
    [InlineData("ssh://ann%40corp.example@[2001:db8::1]:22", "-p 22 ann@corp.example@2001:db8::1", null)]
    [InlineData("ssh://[fe80::1%25eth0]", "fe80::1%eth0", null)]
    public void A_URL_becomes_arguments_of_ssh(string url, string destination, string? socket)
    {
        var host = SshHost.Parse("--host", url);

        Assert.Equal((destination, socket), (string.Join(' ', host.Destination), host.Socket));
    }

    [Theory]
    [InlineData("node1")]
    [InlineData("tcp://node1:7373")]
    [InlineData("ssh://")]
    [InlineData("ssh://-v")]
    [InlineData("ssh://-v@node1")]
    [InlineData("ssh://ci@-v")]
    [InlineData("ssh://a;b")]
    [InlineData("ssh://node1\n")]
    [InlineData("ssh://node1:0")]
    [InlineData("ssh://node1:65536")]
    [InlineData("ssh://2001:db8::1")]
    [InlineData("ssh://[:::]")]
    [InlineData("ssh://node1/?a=b")]
    [InlineData("ssh://ci:secret@node1")]
    public void A_malformed_URL_is_bad_input(string url)
    {
        var failure = Assert.Throws<CommandFailure>(() => SshHost.Parse("--host", url));

        Assert.Equal(ExitCodes.BadInput, failure.ExitCode);
        Assert.DoesNotContain("secret", failure.Message, StringComparison.Ordinal);
    }
}
