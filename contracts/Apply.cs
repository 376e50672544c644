using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>An object as the request that would make it; exactly one of its fields is given.</summary>
public sealed record WantedObject
{
    public NetworkCreateRequest? Network { get; init; }
    public ServiceCreateRequest? Service { get; init; }
    public VipCreateRequest? Vip { get; init; }
}

/// <summary>
/// What a cluster is to have. Objects are found by name, those of services with their network's. Settings that are not named get their
/// initial value; a subnet, VNI, gateway or virtual address that is not named stays as it is.
/// </summary>
public sealed record ApplyRequest
{
    /// <summary>The label with the name of the cluster file that created an object. Replacing the object's labels keeps it.</summary>
    public const string SetLabel = "overlaynet.set";

    /// <summary>Objects that this request makes belong to the set of this name; null: to none.</summary>
    public string? Set { get; init; }
    public List<WantedObject> Objects { get; set; } = [];

    /// <summary>The positions of the objects that add their backends to what the cluster has, and change nothing else of it.</summary>
    public List<int>? Merge { get; init; }

    /// <summary>Remove what an earlier request of the same set made and this one does not name.</summary>
    public bool Prune { get; init; }

    /// <summary>Add the objects that the request names, and that belong to no set, to its set.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Adopt { get; init; }

    /// <summary>Say what would be done, and do nothing.</summary>
    public bool DryRun { get; init; }

    /// <summary>Refuse if an object that would be changed was changed or removed after this revision; null: no check.</summary>
    public long? Revision { get; init; }
}

/// <summary>What was done, or would be, in this order.</summary>
public sealed record ApplyReport
{
    /// <summary>True: a dry run on a manager without quorum, whose state may be outdated.</summary>
    public bool? Stale { get; init; }

    /// <summary>Of the registry that the request was compared with.</summary>
    public long Revision { get; init; }
    public List<ObjectChange> Changes { get; set; } = [];

    /// <summary>Objects of the request that are as they should be.</summary>
    public int Unchanged { get; init; }

    /// <summary>What the set has that the request does not name: kind and name.</summary>
    public List<string> Left { get; set; } = [];

    /// <summary>With <see cref="ApplyRequest.Prune"/>, the objects of the request that belong to no set: kind and name.</summary>
    public List<string> Unowned { get; set; } = [];

    /// <summary>What speaks against the request; with any, nothing has been changed.</summary>
    public List<ApplyProblem> Problems { get; set; } = [];

    /// <summary>Why it ended half-way: changes that are not <see cref="ObjectChange.Done"/> were not made.</summary>
    public ErrorBody? Stopped { get; init; }
}

public sealed record ObjectChange
{
    /// <summary>network, service or vip.</summary>
    public required string Kind { get; init; }
    public required string Name { get; init; }

    /// <summary>A service's network.</summary>
    public string? Network { get; init; }

    /// <summary>Null: it is made.</summary>
    public WantedObject? Before { get; init; }

    /// <summary>Null: it is removed.</summary>
    public WantedObject? After { get; init; }
    public bool Done { get; init; }

    /// <summary>It joins the request's set.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Adopted { get; init; }

    /// <summary>How long it waits for an address that another floating VIP has released.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int WaitSeconds { get; init; }

    /// <summary>The name that it takes out of the cluster, by a removal or a rename; null: none.</summary>
    public string? DroppedName() => After is null ? Name : Before?.Vip?.Name is { } old && old != Name ? old : null;
}

public sealed record ApplyProblem
{
    /// <summary>Place of the object in the request; null: an object that would be removed.</summary>
    public int? Object { get; init; }
    public required ErrorBody Error { get; init; }
}
