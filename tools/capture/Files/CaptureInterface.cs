using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Decode;

namespace OverlayNet.Tools.Capture.Files;

/// <summary>One file, one stream, or one node's live capture, and what is known about its completeness.</summary>
/// <param name="isLive">It was captured for this command, so no filter but the command's own has removed packets.</param>
internal sealed class CaptureOrigin(string name, bool isLive)
{
    public string Name => name;

    public bool IsLive => isLive;

    /// <summary>When its first packet was captured, in nanoseconds since 1970.</summary>
    public long FirstNs { get; private set; } = long.MaxValue;

    /// <summary>The capture was running at least until then.</summary>
    public long LastNs { get; private set; }

    /// <summary>The kernel dropped packets from it.</summary>
    public bool HasDrops { get; set; }

    /// <summary>The last time at which one of its interfaces was known not to be captured.</summary>
    public long InterruptedNs { get; set; }

    /// <summary>The next file of its series, which starts at the very time at which this one ends.</summary>
    public CaptureOrigin? Next { get; set; }

    public void Cover(long timeNs) => (FirstNs, LastNs) = (Math.Min(FirstNs, timeNs), Math.Max(LastNs, timeNs));
}

/// <summary>A capture point: an interface of a file or of a live capture. Two origins may use the same name for different points.</summary>
/// <param name="name">As lines and files show it, such as <c>web1</c> or <c>underlay</c>; empty if a file has none.</param>
internal sealed class CaptureInterface(CaptureOrigin origin, string name, LinkType link)
{
    /// <summary>What the description of a container's point starts with, in every release.</summary>
    public const string PortDescription = "bridge port";
    private long _firstNs = long.MaxValue, _lastNs;

    public CaptureOrigin Origin => origin;

    public string Name => name;

    public LinkType Link => link;

    public string Description { get; init; } = "";

    public string Filter { get; init; } = "";

    public string? Comment { get; init; }

    /// <summary>The link's name, if it is in a network's namespace on this node. Its frames are that network's inner packets.</summary>
    public string? NetworkLink { get; init; }

    /// <summary>The link's name, if it is one of this host's own.</summary>
    public string? HostLink { get; init; }

    /// <summary>A container's port, which a reply must pass if its request did. On a host, replies may take another route.</summary>
    public bool IsContainer => Description.StartsWith(PortDescription, StringComparison.Ordinal);

    /// <summary>It shows every reply that the filter accepts. A file may have been filtered by any tool.</summary>
    public bool IsTwoWay => origin.IsLive && IsContainer;

    /// <summary>
    /// Its file says that a filter has removed packets. That filter is not compiled, because libpcap would look up its host names.
    /// </summary>
    public bool WasFiltered => !origin.IsLive && Filter.Length > 0;

    /// <summary>When the link was last known to work, if it has failed or gone since.</summary>
    public long? LostNs { get; set; }

    /// <summary>A packet that passed before this time would have been captured.</summary>
    public long CoveredUntilNs => Math.Min(LostNs ?? long.MaxValue, origin.IsLive ? origin.LastNs : _lastNs);

    /// <summary>Equal for the points of one host in one origin, whose packets are in their true order.</summary>
    public (CaptureOrigin Origin, string Node) Clock => (origin, name[..(name.IndexOf(':') + 1)]);

    public static string BothFilters(string? one, string? other) =>
        string.IsNullOrEmpty(one) || string.IsNullOrEmpty(other) ? one + other : $"({one}) and ({other})";

    /// <summary>Whether it is the same point in the next file of a series.</summary>
    public bool Continues(CaptureInterface earlier) =>
        !origin.IsLive && earlier != this && earlier.Name == name && earlier._lastNs <= _firstNs;

    public void Cover(long timeNs)
    {
        (_firstNs, _lastNs) = (Math.Min(_firstNs, timeNs), Math.Max(_lastNs, timeNs));
        origin.Cover(timeNs);
    }
}

/// <summary>The kernel's totals for a capture point at one time.</summary>
/// <param name="Comment">Of a pcapng statistics block.</param>
internal sealed record CaptureCounts(CaptureInterface Interface, long TimeNs, long Received, long Dropped, string? Comment = null)
{
    /// <summary>Records in the origin what was read from a file or a stream.</summary>
    /// <returns>The notice in the comment, if any.</returns>
    public Finding? ApplyToOrigin()
    {
        var notice = CaptureNotice.FromComment(Comment);
        Interface.Cover(TimeNs);
        Interface.Origin.HasDrops |= Dropped > 0;
        if (notice is { Check: CaptureNotice.PointLost, Severity: "warning" })
            Interface.Origin.InterruptedNs = Interface.Origin.LastNs;
        return notice;
    }
}
