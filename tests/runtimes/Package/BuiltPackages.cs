using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Package;

/// <summary>The package as <c>tools/build-deb</c> makes it, and a next version: built as such, or the same programs packed under its
/// number.</summary>
public sealed class BuiltPackages : IDisposable
{
    public const string NewerVersion = "99.0.0";
    private readonly PackageBuilder _builder = new();

    public BuiltPackages(bool buildNewer)
    {
        Older = _builder.Deb(PackageBuilder.HostArchitecture);
        OlderVersion = Path.GetFileName(Older).Split('_')[1];
        Newer = buildNewer ? _builder.Build("build-deb", ["--version", NewerVersion]) : Repack();
    }

    public string Older { get; }

    public string OlderVersion { get; }

    public string Newer { get; }

    public void Dispose() => _builder.Dispose();

    private string Repack()
    {
        var (tree, package) = (Path.Combine(_builder.Output, "tree"), Path.Combine(_builder.Output, $"overlaynet_{NewerVersion}.deb"));
        Commands.Run("dpkg-deb", "--raw-extract", Older, tree).Succeeded();
        Commands.Run("sed", "-i", $"s/^Version: .*/Version: {NewerVersion}/", Path.Combine(tree, "DEBIAN", "control")).Succeeded();
        Commands.Run("dpkg-deb", "--root-owner-group", "-Znone", "--build", tree, package).Succeeded();
        return package;
    }
}
