using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>The states that keepalived tells its notify scripts.</summary>
public enum VipNotifyState
{
    /// <summary>The node holds the floating VIP.</summary>
    Master,

    /// <summary>The node could hold it.</summary>
    Backup,

    /// <summary>A track without a weight has failed, or the node is drained.</summary>
    Fault,

    /// <summary>The daemon stops, or the floating VIP no longer runs on the node.</summary>
    Stop,
}

/// <summary>A command that is run as keepalived runs its notify scripts.</summary>
public sealed record VipNotifyScript
{
    /// <summary>Program and arguments, in <see cref="CommandSyntax"/>.</summary>
    public required string Command { get; init; }

    /// <summary>Null: every state, and <c>INSTANCE|GROUP NAME STATE PRIORITY</c> is appended to the arguments.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public VipNotifyState? State { get; init; }

    /// <summary>It belongs to the sync group, and runs once however many of the group's floating VIPs list it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Group { get; init; }

    /// <summary>The NAME argument; null: the name of the floating VIP or the sync group.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Name { get; init; }

    /// <inheritdoc cref="VipTrack.User"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? User { get; init; }

    /// <inheritdoc cref="VipTrack.Secure"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Secure { get; init; }

    /// <inheritdoc cref="VipTrack.Node"/>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Node { get; init; }

    /// <summary>As <c>--notify-script</c> takes it.</summary>
    public string Spec() => (State is { } state ? $"{state.ToString().ToLowerInvariant()}=" : "") + Command + (Group ? ",group" : "")
        + (Name is null ? "" : $",name={CommandSyntax.Quote(Name)}") + (User is null ? "" : $",user={User}") + (Secure ? ",secure" : "")
        + (Node is null ? "" : $",node={Node}");
}
