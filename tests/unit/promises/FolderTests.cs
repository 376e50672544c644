using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Promises;

/// <summary>
/// Within each project, folders need one another in one direction only: what a folder does can be read, changed and tested with nothing but
/// the folders below it. docs/develop/internals/architecture.md has the order.
/// </summary>
public sealed class FolderTests
{
    /// <summary>Every project that is built, the tests too.</summary>
    public static TheoryData<string> Projects { get; } =
    [
        .. Directory.EnumerateFiles(Tree.Root, "*.csproj", SearchOption.AllDirectories)
            .Select(file => Path.GetRelativePath(Tree.Root, Path.GetDirectoryName(file)!))
            .Where(folder => !folder.StartsWith('.'))
            .Order(StringComparer.Ordinal),
    ];

    [Theory]
    [MemberData(nameof(Projects))]
    public void NoFolderNeedsOneThatNeedsIt(string project)
    {
        var cycle = new FolderNeeds(Path.Combine(Tree.Root, project)).Circle();
        Assert.True(cycle is null, cycle);
    }

    [Fact]
    public void ACircleIsSaidWithTheFilesThatMakeIt()
    {
        var project = Directory.CreateTempSubdirectory("folders");
        try
        {
            Write("Above/Kept.cs", "using P.Below;\nnamespace P.Above;\nclass Kept { Used? used; }");
            Write("Below/Used.cs", "namespace P.Below;\n// Above.Kept: only said\nclass Used { string text = \"Above.Kept\"; }");
            Assert.Null(new FolderNeeds(project.FullName).Circle());
            Write("Below/Back.cs", "namespace P.Below;\nclass Back { object? kept = new Above.Kept(); }");
            Assert.Equal("Above needs Below (Kept.cs: using P.Below); Below needs Above (Back.cs: Kept)",
                new FolderNeeds(project.FullName).Circle());
        }
        finally
        {
            project.Delete(recursive: true);
        }

        void Write(string path, string text)
        {
            var file = new FileInfo(Path.Combine(project.FullName, path));
            file.Directory!.Create();
            File.WriteAllText(file.FullName, text);
        }
    }
}
