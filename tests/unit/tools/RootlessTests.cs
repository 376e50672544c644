using OverlayNet.Tools.Cni;

namespace OverlayNet.UnitTests.Tools;

public sealed class RootlessTests
{
    [Theory]
    [InlineData("         0          0 4294967295\n", false)]
    [InlineData("         0     100000      65536\n", false)]
    [InlineData("         0       1000          1\n         1     100000      65536\n", true)]
    public void A_users_namespace_is_told_from_a_host_and_a_system_container(string userMap, bool rootless) =>
        Assert.Equal(rootless, Rootless.MapsRootToUser(userMap));
}
