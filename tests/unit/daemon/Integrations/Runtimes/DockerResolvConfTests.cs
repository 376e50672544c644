using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Runtimes.Docker;

namespace OverlayNet.UnitTests.Daemon.Runtimes;

public sealed class DockerResolvConfTests : IDisposable
{
    private readonly string _path = Path.GetTempFileName();

    public void Dispose() => File.Delete(_path);

    [Theory]
    [InlineData("# Overrides: []\n", true)]
    [InlineData("# Overrides: [search options]\n", true)]
    [InlineData("# Overrides: [nameservers search]\n", false)]
    [InlineData("# Overrides: [", false)]
    [InlineData("", false)]
    public void Only_a_complete_comment_without_name_servers_shows_that_Docker_uses_the_hosts(string comment, bool wanted)
    {
        File.WriteAllText(_path, $"nameserver 127.0.0.11\n{comment}");

        Assert.Equal(wanted, DockerResolvConf.UsesHostServers(_path));
    }

    [Fact]
    public void The_nodes_own_file_replaces_Dockers_servers_even_if_it_is_set_to_its_default()
    {
        string[] arguments = ["--config", _path];
        var environment = new Dictionary<string, string>();

        Assert.False(ConfigurationLoader.Load(arguments, environment).HasResolvConf);
        Assert.True(ConfigurationLoader.Load([.. arguments, "--dns-resolv-conf", "/etc/resolv.conf"], environment).HasResolvConf);
    }

    [Fact]
    public void A_file_that_cannot_be_read_shows_nothing() =>
        Assert.All([null, "", $"{_path}.absent", "/"], path => Assert.False(DockerResolvConf.UsesHostServers(path)));
}
