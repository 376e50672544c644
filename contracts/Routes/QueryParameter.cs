namespace OverlayNet.Contracts.Routes;

/// <summary>A query parameter that a route accepts.</summary>
/// <param name="Meaning">For the OpenAPI document.</param>
/// <param name="IsFlag">Its value must be a boolean.</param>
/// <param name="IsList">It can be repeated, and its route checks each value.</param>
public sealed record QueryParameter(string Name, string Meaning, bool IsFlag = false, bool IsList = false)
{
    public static readonly QueryParameter Network = new("network", "network name or id; required if the name exists on several networks");

    public static readonly QueryParameter Label =
        new("label", "only objects with this label, as KEY or KEY=VALUE; if repeated, all must match", IsList: true);

    public static readonly QueryParameter Forced = new("force", "true: check whether removal with force=true would succeed", IsFlag: true);

    /// <summary>The parameters of a capture that name its target.</summary>
    public static readonly string[] CaptureTargets = ["service", "endpoint", "network", "node", "vip"];

    /// <summary>The query of a capture, both on the node that is asked and on the one that captures.</summary>
    public static readonly QueryParameter[] OfCapture =
    [
        .. CaptureTargets.Select(name => new QueryParameter(name, "the object whose packets are captured; give only one of " +
            $"{string.Join(", ", CaptureTargets)} (default: all VXLAN and VRRP packets)")),
        new("filter", "capture filter in pcap-filter syntax"),
        new("seconds", "maximum duration in seconds or with a unit (default: 1h)"),
        new("megabytes", "maximum size in megabytes (default: 256)"),
        new("snap", "bytes to keep of each packet (snapshot length)"),
    ];
}
