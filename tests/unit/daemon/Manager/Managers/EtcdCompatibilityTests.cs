using OverlayNet.Daemon.Managers;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class EtcdCompatibilityTests
{
    [Theory]
    [InlineData("3.4.23", "3.5.0", true)]
    [InlineData("3.5.30", "3.6.4", true)]
    [InlineData("3.5.0", "3.5.16", false)]
    [InlineData("3.5.16", "3.4.0", false)]
    public void Only_a_lower_minor_version_is_refused(string offered, string cluster, bool isRefused) =>
        Assert.Equal(isRefused, EtcdCompatibility.Refusal("node2", new Version(offered), new Version(cluster)) is not null);
}
