using System.Net;
using System.Text.Json;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.Daemon.Registry;

/// <summary>What belongs to the cluster as a whole.</summary>
internal sealed record ClusterRecord
{
    public const string DefaultDomain = "overlay.internal";
    public const string DefaultDc = "dc1";

    /// <summary>The newest form of the registry's keys and values that this release knows.</summary>
    public const int KnownFormat = 1;

    /// <summary>Raised when an older manager would misread the registry, in SQLite or etcd; absent: 1.</summary>
    public int Format { get; set; } = KnownFormat;
    public string ClusterDomain { get; set; } = DefaultDomain;
    public string Dc { get; set; } = DefaultDc;
    public long CreatedAtUnixMs { get; init; }
}

/// <summary>The addresses a network gave out last.</summary>
internal sealed record AllocationRecord
{
    public IPAddress? Last4 { get; init; }
    public IPAddress? Last6 { get; init; }
}

/// <summary>While it is there, the registry has been restored or recovered and not all nodes have said what they have.</summary>
internal sealed record RecoveryRecord
{
    /// <summary>Ids of the nodes that are waited for.</summary>
    public IReadOnlyList<string> Waiting { get; set; } = [];

    /// <summary>Ids of witnesses, and of managers declared destroyed. Nothing waits for them, but they report if they return.</summary>
    public IReadOnlyList<string> Destroyed { get; set; } = [];

    /// <summary>The point that the registry went back to; null: it did not, and only waits for readmitted nodes.</summary>
    public RegistryPosition? Base { get; init; }

    /// <summary>After a rollback, the timeline that the managers began since. Nodes that followed it have lost nothing.</summary>
    public string? SurvivingTimeline { get; init; }

    /// <summary>The history that the registry continues. A copy from before <see cref="Base"/> may still be on another one.</summary>
    public HistorySummary? History { get; init; }

    /// <summary>Waits for every member that can have containers.</summary>
    public static RecoveryRecord Of(Snapshot registry, RegistryPosition from, HistorySummary? history) => new()
    {
        Waiting = [.. registry.DataNodes.Where(node => !node.Unadmitted).Select(node => node.Id).Order(StringComparer.Ordinal)],
        Base = from,
        History = history,
    };

    /// <summary>Whether a node with that copy of the registry knows changes that were lost.</summary>
    public bool IsBehind(RegistryPosition known) => History?.Contradicts(known) == true
        || (Base is not null && known.IsAfter(Base) && (known.History is null || Timelines.TimelineOf(known.History) != SurvivingTimeline));

    public bool Expects(string nodeId) => Waiting.Contains(nodeId) || Destroyed.Contains(nodeId);

    public RecoveryRecord Without(string nodeId) =>
        this with { Waiting = [.. Waiting.Except([nodeId])], Destroyed = [.. Destroyed.Except([nodeId])] };

    public Put ToPut() => new(Keys.Recovery, JsonSerializer.SerializeToUtf8Bytes(this, RegistryJson.Default.RecoveryRecord));
}

/// <summary>The incarnation that began with the move from SQLite to etcd.</summary>
/// <param name="From">The history of that content.</param>
/// <param name="By">
/// The id of the manager that moved it. All that it had was taken over, so other changes in its copy were made after its own rollback.
/// </param>
internal sealed record ConversionRecord(long Incarnation, HistorySummary From, string? By = null)
{
    /// <summary>Whether a copy from an earlier incarnation has changes that were not taken over.</summary>
    public bool HasLost(RegistryPosition copy) => copy.Incarnation < Incarnation && From.Lacks(copy);

    public Put ToPut() => new(Keys.Converted, JsonSerializer.SerializeToUtf8Bytes(this, RegistryJson.Default.ConversionRecord));
}

/// <summary>What only managers read.</summary>
[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    Converters = [typeof(IPAddressConverter)])]
[JsonSerializable(typeof(ClusterRecord))]
[JsonSerializable(typeof(AllocationRecord))]
[JsonSerializable(typeof(RecoveryRecord))]
[JsonSerializable(typeof(ConversionRecord))]
[JsonSerializable(typeof(Lineage))]
[JsonSerializable(typeof(DivergenceReport))]
internal sealed partial class RegistryJson : JsonSerializerContext;
