namespace OverlayNet.ClusterTests;

/// <summary>
/// For tests that count on a closed socket or BPF link being gone: a program that another test of the same process starts holds a copy of
/// every descriptor between fork and exec. tools/test gives each class a process of its own; <c>dotnet test</c> needs this collection.
/// </summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class OwnProcess
{
    public const string Name = "own process";
}
