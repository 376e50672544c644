namespace OverlayNet.Tools.Capture.Live;

/// <summary>One interface for a <see cref="FixedCapture"/>.</summary>
/// <param name="Name">What its packets' <c>Point</c> is.</param>
/// <param name="Netns">Path of the namespace.</param>
/// <param name="Interface">Name inside the namespace.</param>
/// <param name="Filter">A pcap-filter(7) expression.</param>
internal sealed record CapturePoint(string Name, string Netns, string Interface, string Filter);
