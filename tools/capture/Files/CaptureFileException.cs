namespace OverlayNet.Tools.Capture.Files;

/// <summary>A capture file that is none, or is broken at a certain place.</summary>
/// <param name="breaksOff">It ends in the middle, as after a full disk or a killed tcpdump: what came before is whole.</param>
internal sealed class CaptureFileException(string message, bool breaksOff = false) : Exception(message)
{
    public bool BreaksOff { get; } = breaksOff;
}
