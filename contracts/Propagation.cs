namespace OverlayNet.Contracts;

/// <summary>How far a revision has spread among the nodes of a network.</summary>
public sealed record PropagationReport
{
    /// <summary>Names of the nodes with containers on the network that have not applied the revision; empty: all have.</summary>
    public required IReadOnlyList<string> Behind { get; init; }
}
