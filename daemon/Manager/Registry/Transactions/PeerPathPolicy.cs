using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// A peered cluster must not choose which files our nodes open. They open an endpoint's namespace by its path, and find a container's
/// files, a runtime's objects and the host's ports through labels of their own.
/// </summary>
internal static class PeerPathPolicy
{
    private const string OwnLabels = "overlaynet.";

    /// <exception cref="RegistryException">403: the draft would point a node at something that the peer has named.</exception>
    public static void Check(Draft draft, string peer)
    {
        foreach (var written in draft.Objects)
        {
            var field = written switch
            {
                Endpoint after when draft.Snapshot.Endpoints.GetValueOrDefault(after.Id) is { } before =>
                    after.Netns != before.Netns ? "netns"
                    : after.Interface != before.Interface ? "interface"
                    : NewLabel(before.Labels, after.Labels),
                Network after => NewLabel(draft.Snapshot.Networks.GetValueOrDefault(after.Id)?.Labels, after.Labels),
                _ => null,
            };
            if (field is not null)
                throw Refuse.Forbidden($"peer {peer}",
                    $"a peer may not choose the namespaces, containers or files that nodes open, and this request sets {field}",
                    "run the command on a manager of the target cluster, without --dc");
        }
    }

    private static string? NewLabel(IReadOnlyDictionary<string, string>? before, IReadOnlyDictionary<string, string> after) =>
        after.Where(label => label.Key.StartsWith(OwnLabels, StringComparison.Ordinal) && label.Key != ApplyRequest.SetLabel
            && before?.GetValueOrDefault(label.Key) != label.Value).Select(label => $"the label {label.Key}").FirstOrDefault();
}
