using OverlayNet.RuntimeTests.Package;

namespace OverlayNet.RuntimeTests.Vm;

/// <summary>The arm64 package on Debian's arm64 kernel, under systemd.</summary>
[Trait("Category", "Soak")]
public sealed class Arm64VmTests
{
    [Fact]
    public void The_arm64_package_runs_the_main_job_alone_and_with_a_second_node()
    {
        using var packages = new PackageBuilder();
        var package = packages.Deb("arm64");
        using var cluster = new VmCluster("arm64");
        cluster.Vm.Boot();
        Assert.Equal("aarch64", cluster.Vm.Run("uname -m"));

        cluster.Vm.Install(package);
        cluster.Init();
        cluster.AssertMainJob();
        Assert.Contains("supportedVersions", cluster.Vm.Run("echo '{}' | CNI_COMMAND=VERSION /usr/lib/cni/overlaynet"));

        cluster.AddWorkload();
        cluster.CheckWorkload("with a worker");
        cluster.AssertChecksPassed();
    }
}
