namespace OverlayNet.Daemon.StateFiles;

/// <summary>Writes one event for people: kind, action, object, message, revision.</summary>
public delegate void EventLogger(string kind, string action, string name, string message, long revision);
