using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Federation;

/// <summary>Runs <see cref="ExportRelays"/> on the networks that need relays, or did until now.</summary>
internal sealed class RelayUpkeep(ClusterRegistry registry)
{
    // Null: any network may have relays left from before this manager took over.
    private HashSet<string>? _networks;
    private long _revision = -1;

    /// <summary>Another manager does the work for now.</summary>
    public void Pause() => (_networks, _revision) = (null, -1);

    public async Task RunOnceAsync(CancellationToken cancel)
    {
        var snapshot = registry.Current;
        if (snapshot.Revision == _revision || registry.Nodes.WaitingFor.Count > 0)
            return;
        var wanted = snapshot.Peers.IsEmpty ? [] : registry.Relays.Networks();
        foreach (var id in wanted.Union(_networks ?? (snapshot.Peers.IsEmpty ? [] : snapshot.Networks.Keys)))
        {
            try
            {
                while (await registry.Relays.StepAsync(id, cancel))
                    cancel.ThrowIfCancellationRequested();
            }
            catch (RegistryException e) when (e.Status == StatusCodes.Status409Conflict)
            {
                // The subnet is full. The peer reports its import as down, and the next change may free an address.
            }
            catch (RegistryException e) when (e.Status == StatusCodes.Status503ServiceUnavailable)
            {
                return;
            }
        }
        (_networks, _revision) = (wanted, snapshot.Revision);
    }
}
