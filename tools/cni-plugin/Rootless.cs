namespace OverlayNet.Tools.Cni;

/// <summary>Recognises a rootless container runtime from inside the plugin that it has started.</summary>
internal static class Rootless
{
    public const string Problem = "rootless containers cannot join an overlay network, because their network namespaces belong to a " +
        "user namespace that the OverlayNet daemon does not manage";

    public const string Remedy = "run the container runtime as root, such as with 'sudo podman'";

    private const string UserMap = "/proc/self/uid_map";

    public static bool IsCaller => File.Exists(UserMap) && MapsRootToUser(File.ReadAllText(UserMap));

    /// <summary>
    /// A rootless runtime maps root to the one ID of its user. A system container, in which root is a real administrator, maps a range.
    /// </summary>
    /// <param name="userMap">Lines of inner ID, outer ID and count (user_namespaces(7)).</param>
    internal static bool MapsRootToUser(string userMap) =>
        userMap.Split('\n').Any(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries) is ["0", not "0", "1"]);
}
