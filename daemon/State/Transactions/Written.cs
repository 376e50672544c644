namespace OverlayNet.Daemon.Registry;

/// <summary>The result of a write, and the revision at which it can be seen.</summary>
public readonly record struct Written<T>(T Value, long Revision);
