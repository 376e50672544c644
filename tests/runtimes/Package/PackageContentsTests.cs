using System.Text.RegularExpressions;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>What dpkg and rpm report about the packages.</summary>
public sealed class PackageContentsTests
{
    [Fact]
    public void The_deb_asks_for_the_glibc_that_its_programs_use()
    {
        using var packages = new PackageBuilder();
        var deb = packages.Deb(PackageBuilder.HostArchitecture);

        Assert.StartsWith($"libc6 (>= {UsedGlibc(deb)}), libssl3", Commands.Run("dpkg-deb", "--field", deb, "Depends").Text);
    }

    [Fact]
    public void The_rpm_has_the_files_and_dependencies_of_the_deb() => AssertRpm(PackageBuilder.HostArchitecture);

    [Fact]
    [Trait("Category", "Soak")]
    public void The_rpm_for_the_other_architecture_has_them_too() =>
        AssertRpm(PackageBuilder.HostArchitecture == "amd64" ? "arm64" : "amd64");

    [Theory]
    [InlineData("build-deb", "--arch mips", "architecture 'mips' is not supported")]
    [InlineData("build-rpm", "--arch", "--arch needs a value")]
    [InlineData("build-rpm", "--version 1", "version '1' is not like 1.2.3")]
    [InlineData("build-rpm", "--programs docs", "docs has no native programs")]
    public void Bad_arguments_are_refused(string tool, string arguments, string error)
    {
        var result = Commands.Run(Path.Combine(Tree.Root, "tools", tool), arguments.Split(' '));

        Assert.Equal(2, result.Code);
        Assert.StartsWith($"{tool}: {error}\nremedy: ", result.Error);
    }

    [Theory]
    [InlineData("flags\t\t: fpu sse sse2 pni cx16", 1)]
    [InlineData("flags\t\t: fpu sse sse2 pni ssse3 cx16 sse4_1 sse4_2 popcnt", 0)]
    [InlineData("Features\t: fp asimd", 0)]
    public void An_upgrade_is_refused_on_a_processor_that_cannot_run_the_programs(string cpuinfo, int code)
    {
        var result = Commands.Run("unshare", "--mount", "sh", "-ec",
            "mount -t tmpfs none /proc; echo \"$1\" >/proc/cpuinfo; sh \"$0\" upgrade",
            Path.Combine(Tree.Root, "tools/packaging/preinst"), cpuinfo);

        Assert.Equal((code, code != 0), (result.Code, result.Error.Contains("needs x86-64-v2", StringComparison.Ordinal)));
    }

    private static void AssertRpm(string architecture)
    {
        using var packages = new PackageBuilder();
        var (deb, rpm) = (packages.Deb(architecture), packages.Rpm(architecture));
        IReadOnlyList<string> Query(params string[] options) =>
            Commands.Run("rpm", ["--dbpath", $"{packages.Output}/database", "--query", "--package", .. options, rpm]).Succeeded().Lines;

        Assert.Equal([architecture == "arm64" ? "aarch64" : "x86_64"], Query("--queryformat", "%{ARCH}"));
        Assert.Contains($"libc.so.6(GLIBC_{UsedGlibc(deb)})(64bit)", Query("--requires"));
        Assert.Contains("libssl.so.3()(64bit)", Query("--requires"));
        Assert.Contains("libpcap.so.1()(64bit)", Query("--recommends"));
        Assert.DoesNotContain(Query("--provides"), name => name.Contains("sqlite", StringComparison.Ordinal));
        Assert.Equal(["/etc/overlaynet/overlaynetd.yaml"], Query("--configfiles"));

        var files = Query("--queryformat", "[%{FILEMODES:perms} %{FILEUSERNAME}/%{FILEGROUPNAME} %{FILENAMES}\n]");
        var expected = Commands.Run("dpkg-deb", "--contents", deb).Succeeded().Lines.Where(line => line[0] != 'd')
            .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            .Select(fields => $"{fields[0]} {fields[1]} {fields[5][1..]}".Replace(" /lib/", " /usr/lib/")
                .Replace("/lib/overlaynet/", "/libexec/overlaynet/").Replace("zsh/vendor-completions", "zsh/site-functions"))
            .Append("lrwxrwxrwx root/root /usr/lib/overlaynet");
        Assert.Equal(expected.Order(), files.Where(line => line[0] != 'd').Order());
        // Owning /usr/bin or the like would conflict with the package "filesystem".
        Assert.All(files.Where(line => line[0] == 'd'), line => Assert.Matches("^drwxr-xr-x .*/(overlaynet|cni$|netavark$)", line));
    }

    private static Version? UsedGlibc(string deb)
    {
        Commands.Run("dpkg-deb", "--extract", deb, $"{deb}.root").Succeeded();
        var symbols = Commands.Run("objdump", ["-T", .. Directory.GetFiles($"{deb}.root/usr/lib/overlaynet")]).Succeeded().Output;
        return Regex.Matches(symbols, @"GLIBC_([\d.]+)").Max(match => Version.Parse(match.Groups[1].Value));
    }
}
