using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>How a node's copy, or a manager's own store, relates to the registry.</summary>
internal enum CopyVerdict
{
    /// <summary>An earlier state of the registry's own history.</summary>
    Earlier,

    /// <summary>From another history, but with the same configuration, or one that the operator has decided against.</summary>
    Superseded,

    /// <summary>It has changes to the configuration that the registry lacks. Only the operator may discard them.</summary>
    Diverged,
}

/// <summary>What an incarnation was made from.</summary>
/// <param name="Configuration">As in <see cref="RegistryCopy"/>; null: unknown.</param>
internal sealed record IncarnationStart(long Incarnation, HistorySummary From, string? Configuration = null, string? Secrets = null);

/// <summary>The registry's earlier incarnations, and what the operator has decided about copies from other histories. Pure.</summary>
internal sealed record Lineage
{
    private const int MaxKept = 20;

    /// <summary>Oldest first. Earlier releases add none.</summary>
    public IReadOnlyList<IncarnationStart> Starts { get; set; } = [];

    /// <summary>Nodes' copies from before this incarnation are discarded.</summary>
    public long ChosenIn { get; init; }

    /// <summary>The <see cref="RegistryCopy.Digest"/> of each manager's store that is discarded.</summary>
    public IReadOnlyList<string> DiscardedStores { get; set; } = [];

    public Lineage Then(IncarnationStart start) =>
        this with { Starts = [.. Starts.Append(start).OrderBy(one => one.Incarnation).TakeLast(MaxKept)] };

    /// <param name="source">The registry that the incarnation is made from.</param>
    public Lineage Then(long incarnation, HistorySummary from, RegistryCopy source) =>
        Then(new(incarnation, from, source.Configuration, source.Secrets));

    /// <summary>The operator has decided for an incarnation: against all nodes' older copies, and against the reported stores.</summary>
    public Lineage Chosen(long incarnation, IEnumerable<DivergenceReport> reports) => this with
    {
        ChosenIn = incarnation,
        DiscardedStores = [.. DiscardedStores.Union(reports.Where(one => one.Copy.IsStore).Select(one => one.Copy.Digest))
            .TakeLast(MaxKept)],
    };

    /// <summary>Whether a copy from an earlier incarnation has changes of any kind that the next one did not take over.</summary>
    public bool Lacks(RegistryPosition copy) => StartAfter(copy)?.From.Lacks(copy) == true;

    /// <param name="copy">From an earlier incarnation.</param>
    /// <param name="registry">The registry as it is now.</param>
    public CopyVerdict Judge(RegistryCopy copy, RegistryCopy registry)
    {
        if (StartAfter(copy.Position) is not { } start || !start.From.Lacks(copy.Position))
            return CopyVerdict.Earlier;
        bool Equals(string? configuration, string? secrets) =>
            configuration is not null && configuration == copy.Configuration && (!copy.IsStore || secrets == copy.Secrets);
        var isDiscarded = copy.IsStore ? DiscardedStores.Contains(copy.Digest) : copy.Position.Incarnation < ChosenIn;
        return isDiscarded || Equals(start.Configuration, start.Secrets) || Equals(registry.Configuration, registry.Secrets)
            ? CopyVerdict.Superseded
            : CopyVerdict.Diverged;
    }

    public Put ToPut() => new(Keys.Lineage, JsonSerializer.SerializeToUtf8Bytes(this, RegistryJson.Default.Lineage));

    private IncarnationStart? StartAfter(RegistryPosition copy) => Starts.FirstOrDefault(start => start.Incarnation > copy.Incarnation);
}

/// <summary>A node whose copy, or whose own store, is <see cref="CopyVerdict.Diverged"/>.</summary>
/// <param name="Node">The node's name.</param>
/// <param name="Address">Of its API, as host:port.</param>
internal sealed record DivergenceReport(string NodeId, string Node, string Address, RegistryCopy Copy)
{
    public static DivergenceReport Of(Node node, RegistryCopy copy) =>
        new(node.Id, node.Name, new IPEndPoint(node.Address, node.ApiPort).ToString(), copy with { Managers = [] });

    /// <summary>The most advanced copy comes first, and a store before a node's copy of it.</summary>
    public static IEnumerable<DivergenceReport> InOrder(IEnumerable<DivergenceReport> reports) => reports
        .OrderByDescending(one => (one.Copy.Position.Incarnation, one.Copy.Position.Revision)).ThenBy(one =>
        one.Node, StringComparer.Ordinal)
        .GroupBy(one => one.Copy.Configuration).SelectMany(same => same.OrderByDescending(one => one.Copy.IsStore));

    public Put ToPut() =>
        new(Keys.Diverged(NodeId, Copy.IsStore), JsonSerializer.SerializeToUtf8Bytes(this, RegistryJson.Default.DivergenceReport));
}
