namespace OverlayNet.Tools.Capture.Files;

/// <summary>Links the files of a series. Each starts with statistics for the very time of the previous file's last statistics.</summary>
internal sealed class FileSeries
{
    private readonly Dictionary<long, CaptureOrigin> _startingAt = [];

    /// <summary>A merge delivers the first statistics of all files before any packet.</summary>
    public void See(CaptureCounts counts)
    {
        var file = counts.Interface.Origin;
        if (counts.TimeNs == file.FirstNs)
            _startingAt.TryAdd(counts.TimeNs, file);
        else if (_startingAt.TryGetValue(counts.TimeNs, out var next))
            file.Next = next;
    }
}
