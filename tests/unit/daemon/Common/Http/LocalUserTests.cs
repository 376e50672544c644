using OverlayNet.Daemon.Http;

namespace OverlayNet.UnitTests.Daemon.Http;

public sealed class LocalUserTests
{
    private const string Unset = "4294967295";
    private static readonly string[] Accounts = ["root:x:0:0::/root:/bin/sh", "", "alice:x:1000:1000::/:", "bob:x:1001:1001::/:"];

    [Theory]
    [InlineData(0, Unset, "", "user root (uid 0)")]
    [InlineData(0, null, null, "user root (uid 0)")]
    [InlineData(1000, "1000", "", "user alice (uid 1000)")]
    [InlineData(0, "1000", "", "user alice (uid 1000) as root")]
    [InlineData(0, Unset, "A=b;SUDO_UID=1001", "user bob (uid 1001) as root")]
    [InlineData(0, "0", "SUDO_UID=1001", "user bob (uid 1001) as root")]
    [InlineData(0, "1000", "SUDO_UID=1001;SUDO_USER=bob", "user alice (uid 1000) as root")]
    [InlineData(1000, Unset, "SUDO_UID=1001;SUDO_USER=bob", "user alice (uid 1000)")]
    [InlineData(0, "70000", "SUDO_UID=70000;SUDO_USER=carol", "user carol (uid 70000) as root")]
    [InlineData(70000, Unset, "", "user unknown (uid 70000)")]
    public void The_login_user_comes_first_and_only_root_is_believed(uint uid, string? loginUid, string? environment, string expected) =>
        Assert.Equal(expected, LocalUser.Describe(uid, loginUid, environment?.Replace(';', '\0'), Accounts));
}
