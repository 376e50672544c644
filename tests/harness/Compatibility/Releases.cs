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
}
