using System.Text.RegularExpressions;
using OverlayNet.Kernel;
using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Kernel;

/// <summary>The product starts programs and creates files in one place each, so that new code follows the same rules.</summary>
public sealed class HostRuleTests
{
    [Theory]
    [InlineData(@"Process\.Start\(|ProcessStartInfo|new Process\b", "use Launcher", "kernel/Processes/Launcher.cs")]
    [InlineData(@"Directory\.(CreateDirectory|Move)\(|File\.Move\(", "use FileOps", "kernel/Files/FileOps.cs")]
    [InlineData(@"File\.(Write|Append)All|File\.(Create|CreateText|OpenWrite)\(", "use WholeFile or FileOps", "kernel/Sysctl.cs")]
    [InlineData(@"Directories\(""/proc""", "use ProcessTable", "kernel/Processes/ProcessTable.cs")]
    [InlineData(@"FileMode\.(Create|OpenOrCreate|Append)(?![^;]*(UnixCreateMode|Private|, mode))", "set UnixCreateMode", "")]
    public void Only_one_file_calls_it_directly(string pattern, string remedy, string allowed) => Assert.Empty(
        from project in (string[])["contracts", "daemon", "dns", "kernel", "overlay", "tools", "vip"]
        from file in Directory.EnumerateFiles(Path.Combine(Tree.Root, project), "*.cs", SearchOption.AllDirectories)
        let name = Path.GetRelativePath(Tree.Root, file)
        where name != allowed && !name.Contains("/obj/", StringComparison.Ordinal) && Regex.IsMatch(File.ReadAllText(file), pattern)
        select $"{name}: {remedy}");

    [Fact]
    public void The_package_declares_every_tools_package()
    {
        // Debian's essential packages and what they depend on are always installed, and are not listed (Policy 3.5).
        string[] essential = ["dash", "coreutils", "libc-bin"];
        var declared = File.ReadAllText(Path.Combine(Tree.Root, "tools/build-deb")).Replace(",\n", ",").Split('\n')
            .Where(line => Regex.IsMatch(line, "^(Depends|Recommends|Suggests): "))
            .SelectMany(line => line.Split(": ")[1].Split(", ")).Select(package => package.Split(' ')[0]);
        var tools = typeof(Tool).GetProperties().Where(property => property.PropertyType == typeof(Tool))
            .Select(property => (Tool)property.GetValue(null)!).ToList();

        Assert.Contains(Tool.Etcd, tools);
        Assert.Empty(tools.Select(tool => tool.Package).Except(declared).Except(essential));
    }
}
