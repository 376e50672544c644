namespace OverlayNet.ClusterTests;

/// <summary>
/// For tests that depend on timers firing on time, such as a lease of 700 ms. tools/test runs them last, and only beside each other;
/// <c>dotnet test</c> runs them one after the other.
/// </summary>
[CollectionDefinition(Name, DisableParallelization = true)]
[Trait("Category", "Timing")]
public sealed class Alone
{
    public const string Name = "alone";
}
