using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>A program that resolves a name with musl, which Debian has as a compiler only.</summary>
internal static class MuslResolver
{
    private static readonly Lazy<string> Built = new(() => StaticProgram.Build("tests/cluster/dns/resolve.c"));

    public static string Path => Built.Value;
}
