using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

internal static class RestoreConflicts
{
    public static RestoreConflict Of(string name, string message, string remedy, string? networkId = null) =>
        new() { Object = name, Message = message, Remedy = remedy, NetworkId = networkId };
}
