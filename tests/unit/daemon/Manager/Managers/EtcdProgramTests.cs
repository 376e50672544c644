using OverlayNet.Daemon.Managers;
using OverlayNet.Kernel;

namespace OverlayNet.UnitTests.Daemon.Managers;

public sealed class EtcdProgramTests
{
    [Theory]
    [InlineData("ID=debian|VERSION_CODENAME=bookworm", "^run 'apt-get install etcd-server'")]
    [InlineData("ID=ubuntu|ID_LIKE=debian|UBUNTU_CODENAME=noble", "^run 'apt-get install etcd-server'")]
    [InlineData("ID=ubuntu|UBUNTU_CODENAME=jammy|PRETTY_NAME=\"Ubuntu 22.04\"", "^install .*/usr/local/bin/etcd.*Ubuntu 22.04 is too old")]
    [InlineData("ID=linuxmint|ID_LIKE=ubuntu|VERSION_CODENAME=vera|UBUNTU_CODENAME=jammy", "^install .* is too old")]
    [InlineData("ID=fedora", "^run 'dnf install etcd'")]
    [InlineData("ID=\"rocky\"|ID_LIKE=\"rhel centos fedora\"", "^install .* have no etcd")]
    [InlineData("ID='opensuse-leap'|ID_LIKE='suse opensuse'", "^run 'zypper install etcd'")]
    [InlineData("", "^install etcd 3.4 or later .* as /usr/local/bin/etcd$")]
    public void The_remedy_fits_the_distribution(string osRelease, string remedy) =>
        Assert.Matches(remedy, EtcdProgram.Remedy(new Distribution(osRelease.Split('|'))));
}
