namespace OverlayNet.Daemon.Managers;

/// <summary>A store that another manager serves with a majority.</summary>
/// <param name="Manager">That manager's name.</param>
/// <param name="Token">Identifies the managers' own etcd cluster; null with SQLite or an external etcd.</param>
internal sealed record ServingStore(string Manager, long Incarnation, string? Token);
