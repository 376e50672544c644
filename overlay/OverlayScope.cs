using System.Collections.Immutable;

namespace OverlayNet.Overlay;

/// <summary>What is to be read back from the kernel and compared, although the configuration may not have changed there.</summary>
public sealed record OverlayScope
{
    public static OverlayScope Nothing { get; } = new();

    /// <summary>The host's settings and packet filter, and namespaces that are not wanted.</summary>
    public bool Host { get; init; }

    /// <summary>Names of networks that are compared entirely.</summary>
    public ImmutableHashSet<string> Networks { get; init; } = [];

    /// <summary>
    /// Names of networks whose links, addresses and routes are compared. Their tables and the insides of their containers, which cost the
    /// most, are compared only if that finds a difference.
    /// </summary>
    public ImmutableHashSet<string> Links { get; init; } = [];

    public bool IsEmpty => !Host && Networks.IsEmpty && Links.IsEmpty;
}
