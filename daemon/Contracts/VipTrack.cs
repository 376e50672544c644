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

    /// <summary>As <c>--track</c> takes it.</summary>
    public string Spec()
    {
        var initial = new VipTrack { Target = Target };
        static string Setting(string name, int value, int omitted) => value == omitted ? "" : $",{name}={value}";
        return $"{Kind.ToString().ToLowerInvariant()}:{Target}" + Setting("weight", Weight, initial.Weight)
            + Setting("interval", IntervalMs, initial.IntervalMs) + Setting("timeout", TimeoutMs, initial.TimeoutMs)
            + Setting("rise", Rise, initial.Rise) + Setting("fall", Fall, initial.Fall);
    }
}
