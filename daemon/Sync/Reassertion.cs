using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Sync;

/// <summary>
/// What a node does when the registry it knew has been replaced (restored, recovered, converted): it says which of its endpoints live,
/// so that one that came after the backup gets its addresses back before anybody else can have them.
/// </summary>
internal sealed class Reassertion(string nodeId, RegistryClient client, EventLog events)
{
    /// <exception cref="RegistryException">The new registry did not take it; to be repeated.</exception>
    public async Task AssertAsync(Snapshot known, WatchMessage next, CancellationToken cancellation)
    {
        var living = known.Endpoints.Values
            .Where(e => e.NodeId == nodeId && (e.Kind == EndpointKind.Node || File.Exists(e.Netns)))
            .OrderBy(e => e.Id, StringComparer.Ordinal)
            .ToList();
        var answer = await client.AssertAsync(nodeId, new AssertRequest { Incarnation = next.Incarnation, Endpoints = living },
            cancellation);
        // Every node that joins starts without a snapshot, and nothing was replaced for it.
        if (known.Incarnation == 0)
            return;
        events.Append("registry", "reassert", nodeId,
            $"reported {living.Count} running endpoints to the managers after the cluster state was replaced " +
                $"(generation {next.Incarnation}); " +
                $"{answer.Restored.Count} of them were registered " +
                $"again{(answer.Refused.Count > 0 ? $", refused: {string.Join("; ", answer.Refused)}" : "")}",
            next.Revision);
    }
}
