using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Stores the copies of the instances that were registered through the nodes' Consul API.</summary>
public sealed class RegistrationRegistry(RegistryCore core)
{
    /// <returns>The ids of the registrations that are new.</returns>
    public async Task<Written<List<string>>> ChangeAsync(string nodeId, RegistrationChanges changes, string by, CancellationToken cancel)
    {
        Limits.Check("put", changes.Put.Count + changes.Remove.Count, Draft.MaxChunk, "changes");
        foreach (var registration in changes.Put)
            Validate(nodeId, registration);
        var written = await core.WriteAsync(draft => Plan(draft, nodeId, changes), cancel);
        foreach (var added in changes.Put.Where(one => one.ServiceId != Registration.NodeChecks && written.Value.Contains(one.Id)))
            core.Record(Kinds.Registration, "create", added.ServiceId, by, written.Revision, $"instance of {added.Name}");
        foreach (var removed in changes.Remove.Where(id => id != Registration.NodeChecks))
            core.Record(Kinds.Registration, "remove", removed, by, written.Revision);
        return written;
    }

    private static List<string> Plan(Draft draft, string nodeId, RegistrationChanges changes)
    {
        var stored = draft.Snapshot.Registrations;
        draft.Require(Kinds.Node, nodeId, nodeId);
        var added = changes.Put.Select(one => one.Id).Where(id => !stored.ContainsKey(id)).ToList();
        // A node adds before it removes, so it may hold two generations for a moment.
        if (added.Count > 0 && stored.Count >= Limits.RegistrationsPerNode)
            Limits.Check("put", stored.Values.Count(one => one.NodeId == nodeId) + added.Count, 2 * Limits.RegistrationsPerNode,
                "instances on a node");
        foreach (var registration in changes.Put)
            draft.Put(registration);
        foreach (var id in changes.Remove.Select(serviceId => Registration.IdOf(nodeId, serviceId)).Where(stored.ContainsKey))
            draft.Release(Kinds.Registration.Key(id));
        return added;
    }

    /// <summary>Every node reads what is stored, so a worker must not be able to store what would make them fail.</summary>
    private static void Validate(string nodeId, Registration? one)
    {
        if (one is not { ServiceId: not null, Name: not null, Address: not null, Port: >= 0 and <= ushort.MaxValue }
            || one.Resolved?.All(address => address is not null) != true || one.Tags?.All(tag => tag is not null) != true
            || one.Meta?.Values.All(value => value is not null) != true
            || one.TaggedAddresses?.All(tagged => tagged is { Tag: not null, Address: not null }) != true
            || one.Checks?.All(check => check is { Id: not null, Name: not null, Status: not null }) != true)
            throw Refuse.Invalid("invalid-field", "put", one?.Id, "a field is null or out of range", "register through Consul's API");
        if (one.NodeId != nodeId || one.Id != Registration.IdOf(nodeId, one.ServiceId))
            throw Refuse.Invalid("invalid-field", "put", one.Id, $"the registration does not belong to node {nodeId}",
                "register the instance on its own node");
    }
}
