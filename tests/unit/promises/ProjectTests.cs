using System.Xml.Linq;
using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Promises;

/// <summary>
/// The project references are the architecture (docs/develop/internals/architecture.md): the compiler rejects any other use.
/// </summary>
public sealed class ProjectTests
{
    [Theory]
    [InlineData("daemon/State", "contracts kernel overlay vip")]
    [InlineData("daemon/Manager", "contracts daemon/Common daemon/State dns kernel overlay vip")]
    [InlineData("daemon/Node", "contracts daemon/Common daemon/State dns kernel overlay vip")]
    [InlineData("daemon/Integrations", "contracts daemon/Common daemon/Node daemon/State dns kernel overlay vip")]
    [InlineData("tools/cli", "contracts dns kernel tools/capture tools/client tools/diagnosis tools/import vip")]
    [InlineData("overlay", "kernel")]
    [InlineData("vip", "kernel")]
    [InlineData("dns", "kernel")]
    public void A_project_can_use_only_these(string project, string usable) =>
        Assert.Equal(usable, string.Join(' ', References(project).Distinct().Order(StringComparer.Ordinal)));

    [Fact]
    public void Only_the_code_that_starts_the_daemon_knows_its_wiring() => Assert.Empty(
        from file in Directory.EnumerateFiles(Path.Combine(Tree.Root, "daemon"), "*.cs", SearchOption.AllDirectories)
        where Path.GetFileName(Path.GetDirectoryName(file)) != "Hosting" && File.ReadAllText(file).Contains("NodeAgent")
        select file);

    /// <summary>Except in rules about paths, in other protocols, and in the CNI plugin, which references no other project.</summary>
    [Fact]
    public void Paths_of_the_API_are_written_only_in_contracts() => Assert.Equal(
        ["ApiRoute.cs", "CniPlugin.cs", "PromisePeers.cs", "TraceExport.cs"],
        (from folder in (string[])["daemon", "tools"]
         from file in Directory.EnumerateFiles(Path.Combine(Tree.Root, folder), "*.cs", SearchOption.AllDirectories)
         where !file.Contains("/Consul/") && File.ReadAllText(file).Contains("\"/v1/")
         select Path.GetFileName(file)).Order(StringComparer.Ordinal));

    /// <summary>Direct and indirect ones, by their folders.</summary>
    private static IEnumerable<string> References(string project) =>
        from element in XDocument.Load(Directory.GetFiles(Path.Combine(Tree.Root, project), "*.csproj").Single()).Descendants()
        where element.Name == "ProjectReference"
        let file = Path.GetFullPath((string)element.Attribute("Include")!, Path.Combine(Tree.Root, project))
        let folder = Path.GetRelativePath(Tree.Root, Path.GetDirectoryName(file)!)
        from reference in References(folder).Prepend(folder)
        select reference;
}
