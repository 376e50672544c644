using OverlayNet.Tools.Capture.Filters;

namespace OverlayNet.Tools.Capture;

/// <summary>What a capture does with its packets, and when it ends.</summary>
internal sealed record CaptureOptions
{
    /// <summary>A file, "-" for standard output, null for none.</summary>
    public string? Write { get; init; }
    public int? MaxPackets { get; init; }
    public TimeSpan? Duration { get; init; }
    public int SnapLength { get; init; } = ClassicFilter.MaxSnapLength;

    /// <summary>A new file is started after this many bytes. With <see cref="Files"/>, the files form a ring.</summary>
    public long? FileBytes { get; init; }
    public int? Files { get; init; }

    /// <summary>A decoded line for each packet.</summary>
    public bool Lines { get; init; } = true;

    /// <summary>JSON: one object a line for each packet, then the findings.</summary>
    public bool Json { get; init; }
}
