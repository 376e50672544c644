namespace OverlayNet.Contracts;

/// <summary>An entry of <see cref="DoctorChecks"/>.</summary>
/// <param name="Severity">Of its findings, unless one lowers it or the health summary gives its own.</param>
/// <param name="IsRepairedByResync">A running daemon removes the fault when it compares the kernel with the desired state.</param>
public sealed record DoctorCheck(string Id, string Severity, bool IsRepairedByResync)
{
    public Finding Found(string @object, string message, string? evidence, string? remedy) =>
        new() { Severity = Severity, Check = Id, Object = @object, Message = message, Evidence = evidence, Remedy = remedy };
}

public static class Severity
{
    public const string Error = "error", Warning = "warning", Info = "info";
}

/// <summary>The values of <see cref="Finding.About"/>.</summary>
public static class Subjects
{
    /// <summary>Several nodes of this cluster hold one floating VIP.</summary>
    public const string SplitBrain = "split-brain";

    public const string Managers = "managers", VxlanDevice = "vxlan-device", Underlay = "underlay";

    /// <summary>The other node's host does not answer on the underlay either.</summary>
    public const string HostUnreachable = "host-unreachable";

    /// <summary>A backend outside the cluster.</summary>
    public const string External = "external";

    public static string Node(string name) => $"node/{name}";

    public static string Network(string name) => $"network/{name}";

    public static string Endpoint(string name) => $"endpoint/{name}";

    public static string Service(string name) => $"service/{name}";

    public static string Vip(string name) => $"vip/{name}";

    /// <summary>The rule, route or entry at which the kernel dropped the finding's probe.</summary>
    public static string Drop(string place) => $"drop/{place}";

    /// <summary>Nodes for which the health summary gives the same reason probably have the same fault.</summary>
    public static string Reason(string reason) => $"reason/{reason}";
}
