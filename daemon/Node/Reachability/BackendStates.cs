using OverlayNet.Contracts;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Reachability;

/// <summary>Where backends differ from a registry that cannot be updated. Pure.</summary>
internal static class BackendStates
{
    /// <summary>What a node says about its own containers.</summary>
    /// <param name="passing">The verdict of its check of the backend with an id.</param>
    public static List<OwnBackendState> OfNode(Snapshot snapshot, string nodeId, Func<string, bool?> passing) =>
    [
        .. from backend in snapshot.BackendsOn(nodeId)
           where backend.ServiceId is not null
           from address in backend.Addresses
           select new OwnBackendState(backend.ServiceId!, address, OwnVerdicts.StateOf(backend, passing(backend.Id))),
    ];

    /// <summary>Compares that with the asking node's registry.</summary>
    /// <returns>By backend id; null: its node no longer has it.</returns>
    public static Dictionary<string, EndpointState?> Differences(Snapshot snapshot, string nodeId, IEnumerable<OwnBackendState> answer)
    {
        var states = answer.ToLookup(one => (one.ServiceId, one.Address), one => (EndpointState?)one.State);
        return Differences(snapshot.BackendsOn(nodeId).Where(backend => backend is { ServiceId: not null, Address: not null }),
            backend => states[(backend.ServiceId!, backend.Address!)].FirstOrDefault());
    }

    /// <summary>An external backend has no node of its own, so each node goes by its own check.</summary>
    public static Dictionary<string, EndpointState?> OfExternals(Snapshot snapshot, Func<string, bool?> passing) =>
        Differences(snapshot.Externals, backend => OwnVerdicts.StateOf(backend, passing(backend.Id)));

    private static Dictionary<string, EndpointState?> Differences(IEnumerable<Backend> backends, Func<Backend, EndpointState?> stateOf) => (
        from backend in backends
        let state = stateOf(backend)
        where state != backend.State
        select KeyValuePair.Create(backend.Id, state)).ToDictionary();
}
