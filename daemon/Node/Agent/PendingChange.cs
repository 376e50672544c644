using System.Text.Json.Serialization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Agent;

/// <summary>The net effect of everything that happened to one endpoint since the registry last agreed with this node.</summary>
/// <param name="Endpoint">As this node has it; null: it is removed.</param>
/// <param name="Update">What brings the registry's endpoint there; null: the node created or removed the endpoint.</param>
internal sealed record EndpointEdit(Endpoint? Endpoint, EndpointUpdateRequest? Update = null)
{
    /// <summary>Raised when an older release would misread the file.</summary>
    public const int KnownFormat = 1;

    public int Format { get; set; } = KnownFormat;

    [JsonIgnore]
    public bool IsRemoval => Endpoint is null;

    [JsonIgnore]
    public bool IsCreation => Endpoint is not null && Update is null;
}

/// <summary>An entry of the <see cref="EndpointJournal"/>.</summary>
/// <param name="since">Timestamp of the first change.</param>
internal sealed class PendingChange(string id, EndpointEdit edit, long since)
{
    public string Id { get; } = id;
    public long Since => since;
    public EndpointEdit Edit { get; set; } = edit;
    public string Name { get; set; } = id;
    public string Netns { get; set; } = "";

    /// <summary>False while no manager can have heard of the endpoint, so that its removal need not be sent.</summary>
    public bool MayBeRegistered { get; set; } = true;

    /// <summary>
    /// For a creation: the committed endpoints that had one of its addresses. They stay here after their removal is committed, because
    /// other nodes may not have applied that yet.
    /// </summary>
    public IReadOnlyList<Endpoint> Predecessors { get; set; } = [];

    /// <summary>The entry has a file.</summary>
    public bool IsSaved { get; set; }

    /// <summary>Why the last commit failed; null: none has.</summary>
    public string? Refusal { get; set; }

    /// <summary>Completes when the entry has left the journal.</summary>
    public TaskCompletionSource Done { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes when the first commit has failed.</summary>
    public TaskCompletionSource Postponed { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
}
