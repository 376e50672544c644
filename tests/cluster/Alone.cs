namespace OverlayNet.ClusterTests;

/// <summary>
/// These run when no other test does. For tests that judge each moment, and for those that count on a closed socket or BPF link being gone:
/// a program that another test starts holds a copy of every descriptor between fork and exec.
/// </summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class Alone
{
    public const string Name = "alone";
}
