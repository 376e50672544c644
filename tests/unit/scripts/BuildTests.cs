using System.Reflection;
using OverlayNet.Contracts;
using OverlayNet.TestHarness;

namespace OverlayNet.UnitTests.Scripts;

/// <summary>When <c>tools/build</c> compiles again.</summary>
public sealed class BuildTests : IDisposable
{
    private static readonly string[] Inputs =
    [
        "Directory.Build.props", ".editorconfig", "tools/native.proj", "kernel/A.cs", "overlay/A.cs", "vip/A.cs", "dns/A.cs",
        "contracts/A.cs", "daemon/Manager/etcd.proto", "daemon/Ui/page/index.html", "tools/Library.props", "tools/cli/A.cs",
        "tools/client/A.cs", "tools/capture/A.cs", "tools/diagnosis/A.cs", "tools/import/A.cs", "tools/cni-plugin/A.cs",
    ];

    private readonly ScriptTree _tree = new("tools/build", "tools/lib/dotnet.sh");

    public BuildTests()
    {
        foreach (var file in Inputs)
            _tree.Write(file, "");
        _tree.StandIn("path/dotnet", "for name in overlaynet overlaynetd; do install /dev/null out/runtime/$name; done");
        Build();
    }

    private int Compilations => _tree.Calls.Count(call => call.StartsWith("dotnet msbuild", StringComparison.Ordinal));

    public void Dispose() => _tree.Dispose();

    [Fact]
    public void A_change_to_any_input_is_compiled() => Assert.All(Inputs, file =>
    {
        var before = Compilations;
        _tree.Write(file, "changed");
        Build();
        Assert.Equal(before + 1, Compilations);
    });

    [Fact]
    public void A_removed_input_is_compiled()
    {
        File.Delete(_tree.PathOf("dns/A.cs"));

        Build();

        Assert.Equal(2, Compilations);
    }

    [Fact]
    public void A_commit_and_changes_to_tests_pages_or_build_output_are_not()
    {
        foreach (var file in (string[])[".git/HEAD", "tests/unit/A.cs", "docs/guides/dns.md", "dns/obj/A.cs", "dns/bin/A.dll"])
            _tree.Write(file, "changed");

        Build();

        Assert.Equal(1, Compilations);
    }

    [Fact]
    public void Strict_turns_the_analyzers_on()
    {
        _tree.StandIn("path/dotnet", """echo "analyzers $RunAnalyzers" >>calls""");

        _tree.Run("tools/build", "--strict");

        Assert.Contains("analyzers true", _tree.Calls);
    }

    /// <summary>The SDK would append the commit's hash, and then compile every project again after each commit.</summary>
    [Fact]
    public void No_commit_is_compiled_into_an_assembly() =>
        Assert.Equal(Protocol.Release, typeof(Protocol).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!
            .InformationalVersion);

    private void Build() => Assert.Equal(_tree.PathOf("out/runtime"), _tree.Run("tools/build", "--runtime").Succeeded().Text);
}
