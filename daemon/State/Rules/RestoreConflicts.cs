using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

internal static class RestoreConflicts
{
    /// <summary>The object of notices about lost revocations, which only time ends.</summary>
    public const string Registry = "registry";

    public static RestoreConflict OlderSecrets => Of(Registry,
        "a restore or recovery may have lost the latest changes to the join tokens and the CA, so revoked ones may work again",
        "repeat the revocations and rotations of tokens and the CA that it may have lost");

    public static RestoreConflict Of(string name, string message, string remedy, string? networkId = null) =>
        new() { Object = name, Message = message, Remedy = remedy, NetworkId = networkId };
}
