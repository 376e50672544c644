using System.Runtime.CompilerServices;
using OverlayNet.Tools.Capture.Cluster;

namespace OverlayNet.Tools.Capture.Selections;

/// <summary>A value that is derived once from each state of the registry, and lives as long as that state.</summary>
internal sealed class PerView<T>(Func<ClusterView, T?> derive) where T : class
{
    private readonly ConditionalWeakTable<ClusterView, StrongBox<T?>> _values = [];

    public T? this[ClusterView view] => _values.GetOrAdd(view, static (view, derive) => new(derive(view)), derive).Value;
}
