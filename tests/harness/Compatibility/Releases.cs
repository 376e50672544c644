namespace OverlayNet.TestHarness.Compatibility;

/// <summary>The releases that this one stays compatible with. <c>released/README.md</c> describes what is recorded of each.</summary>
public static class Releases
{
    public const string Of6af670d = "6af670d", OfA08996e = "a08996e", Of10d5ecc1 = "10d5ecc1";

    /// <summary>Their commits, oldest first.</summary>
    public static IReadOnlyList<string> All { get; } = [Of6af670d, OfA08996e, Of10d5ecc1];

    public static TheoryData<string> Each => [.. All];

    public static string File(string release, string name) =>
        Path.Combine(Tree.Root, "tests/unit/promises/released", release, name);

    public static PromiseList List(string release, string name) => PromiseList.Read(System.IO.File.ReadLines(File(release, name)));

    /// <summary>The directory with the programs of a commit, which are built once.</summary>
    public static string Programs(string revision)
    {
        var commit = Commands.Run("git", "-C", Tree.Root, "rev-parse", revision).Succeeded().Text;
        var tree = Directory.CreateDirectory($"/var/cache/overlaynet-test/release-{commit}").FullName;
        // Releases since a08996e build a package, which the virtual machines and the data path benchmark use too.
        if (All.Skip(1).Any(release => commit.StartsWith(release, StringComparison.Ordinal)))
        {
            var package = Commands.Run(TimeSpan.FromMinutes(14), Path.Combine(Tree.Root, "tools/lib/released-package"), commit);
            // Once, because other tests may be running these programs.
            Commands.Run("flock", tree, "sh", "-ec", "[ -e $1/extracted ] || { dpkg-deb --extract $0 $1; touch $1/extracted; }",
                package.Succeeded().Text, tree).Succeeded();
            return Path.Combine(tree, "usr/lib/overlaynet");
        }
        // The compiler's servers outlive the build, and must not inherit the lock.
        Commands.Run(TimeSpan.FromMinutes(14), "env", $"CustomBeforeDirectoryBuildTargets={Tree.Library("released.targets")}",
            "flock", "--close", tree, "bash", "-ec", "git -C \"$0\" archive $1 | tar -xC $2; $2/tools/build", Tree.Root, commit, tree)
            .Succeeded();
        return Path.Combine(tree, "out");
    }
}
