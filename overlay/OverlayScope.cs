using System.Collections.Immutable;

namespace OverlayNet.Overlay;

/// <summary>How much of a network is compared. Each includes the ones before it.</summary>
public enum ResyncDepth
{
    None,
    Links,

    /// <summary>Addresses and routes, whose number grows with the services.</summary>
    Routes,

    /// <summary>The tables, and the insides of the containers.</summary>
    All,
}

/// <summary>What is to be read back from the kernel and compared, although the configuration may not have changed there.</summary>
public sealed record OverlayScope
{
    public static OverlayScope Nothing { get; } = new();

    /// <summary>The host's settings and packet filter, and namespaces that are not wanted.</summary>
    public bool Host { get; init; }

    /// <summary>Names of networks that are compared entirely.</summary>
    public ImmutableHashSet<string> Networks { get; init; } = [];

    /// <summary>Networks that are compared in part, by name. They are compared entirely if that finds a difference.</summary>
    public ImmutableDictionary<string, ResyncDepth> Partial { get; init; } = [];

    public bool IsEmpty => !Host && Networks.IsEmpty && Partial.IsEmpty;

    public ResyncDepth DepthOf(string network) => Networks.Contains(network) ? ResyncDepth.All : Partial.GetValueOrDefault(network);

    /// <summary>Also compares a network at least that far.</summary>
    public OverlayScope With(string network, ResyncDepth depth) => depth <= DepthOf(network) ? this
        : depth == ResyncDepth.All ? this with { Networks = Networks.Add(network) }
        : this with { Partial = Partial.SetItem(network, depth) };
}
