using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>What a tracked object is.</summary>
public enum VipTrackKind
{
    /// <summary>A network interface that must be up and have a carrier.</summary>
    Interface,

    /// <summary>A process of that name (its comm) must run.</summary>
    Process,

    /// <summary>A program that must end with 0.</summary>
    Script,

    /// <summary>A prefix that the main routing table must have.</summary>
    Route,

    /// <summary>A file with a number, as keepalived's <c>track_file</c>: not 0 is a fault, or times the weight added.</summary>
    File,

    /// <summary>A command that must exit with 0, quoted and run as keepalived's <c>vrrp_script</c>.</summary>
    Command,

    /// <summary>A process with that command line must run, as keepalived's <c>full_command</c>.</summary>
    Cmdline,
}

/// <summary>How a tracked command line is compared, as keepalived's <c>param_match</c>.</summary>
public enum VipArgumentMatch
{
    /// <summary>The process has no other arguments.</summary>
    Exact,

    /// <summary>More arguments may follow.</summary>
    Partial,

    /// <summary>More arguments may follow, and the last one may be longer.</summary>
    Initial,
}

/// <summary>An object whose health changes a node's priority for a floating VIP, with keepalived's meaning of weight.</summary>
public sealed record VipTrack
{
    public VipTrackKind Kind { get; init; }

    /// <summary>The interface, the process's name, the script's command line, the prefix, or the file.</summary>
    public required string Target { get; init; }

    /// <summary>0: down is a fault; positive: added while up; negative: subtracted while down.</summary>
    public int Weight { get; init; }

    /// <summary>Between two runs of a script, in milliseconds.</summary>
    public int IntervalMs { get; set; } = 1000;

    /// <summary>A script that runs for longer is killed and counts as bad, in milliseconds; 0: when the next run is due.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int TimeoutMs { get; init; }

    /// <summary>Observations in a row before it counts as up.</summary>
    public int Rise { get; set; } = 1;

    /// <summary>Observations in a row before it counts as down.</summary>
    public int Fall { get; set; } = 1;

    /// <summary>Without a weight, passing is the fault. A weight applies with the opposite sign.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Reverse { get; init; }

    /// <summary>Name of the only node that it applies to; null: all.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Node { get; init; }

    /// <summary><c>USER[:GROUP]</c> that runs the command; null: the script user, else keepalived_script if it exists, else root.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? User { get; init; }

    /// <summary>The track is ignored on a node that has never been able to start the command.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Optional { get; init; }

    /// <summary>The command is not run if a user other than root can replace its program.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Secure { get; init; }

    /// <summary>Minimum number of processes; null: 1, or 0 if <see cref="QuorumMax"/> is 0.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public int? Quorum { get; init; }

    /// <summary>Maximum number of processes; null: no limit.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public int? QuorumMax { get; init; }

    /// <summary>How long a higher number of processes must last before it changes the result, in milliseconds.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int ForkDelayMs { get; init; }

    /// <summary>How long a lower number of processes must last before it changes the result, in milliseconds.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int TerminateDelayMs { get; init; }

    /// <summary>How a command line is compared.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public VipArgumentMatch Match { get; init; }

    /// <summary>The number while the file is missing or empty; null: the last result stays.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public int? Default { get; init; }

    public bool RunsProgram() => Kind is VipTrackKind.Script or VipTrackKind.Command;

    /// <summary>As <c>--track</c> takes it.</summary>
    public string Spec()
    {
        var initial = new VipTrack { Target = Target };
        static string Setting<T>(string name, T value, T? omitted = default) => Equals(value, omitted) ? "" : $",{name}={value}";
        static string Flag(string name, bool isOn) => isOn ? $",{name}" : "";
        return $"{Kind.ToString().ToLowerInvariant()}:{Target}" + Setting("weight", Weight) + Flag("reverse", Reverse)
            + Setting("interval", IntervalMs, initial.IntervalMs) + Setting("timeout", TimeoutMs)
            + Setting("rise", Rise, initial.Rise) + Setting("fall", Fall, initial.Fall)
            + Setting("match", Match).ToLowerInvariant() + Setting("quorum", Quorum) + Setting("quorum-max", QuorumMax)
            + Setting("fork-delay", ForkDelayMs) + Setting("terminate-delay", TerminateDelayMs) + Setting("default", Default)
            + Setting("user", User) + Flag("secure", Secure) + Flag("optional", Optional) + Setting("node", Node);
    }
}
