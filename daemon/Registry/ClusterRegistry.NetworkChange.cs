using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

public sealed partial class ClusterRegistry
{
    /// <summary>Changes a network's labels and encryption, and the name of one that no container is on.</summary>
    public async Task<Written<Network>> UpdateNetworkAsync(
        string reference, NetworkUpdateRequest request, string by = "local", CancellationToken cancel = default, long? asOf = null)
    {
        var id = Resolve.Network(Current, reference).Id;
        var before = "";
        var written = await WriteAsync(
            draft =>
            {
                if (!draft.Snapshot.Networks.TryGetValue(id, out var network))
                    throw Refuse.NotFound(Kinds.Network, reference);
                draft.RequireAsOf(asOf, Keys.Network(id), Kinds.Network, reference);
                before = network.Name;
                if (request.Labels is not null)
                {
                    network = network with { Labels = Names.UserLabels(request.Labels) };
                    draft.Put(network);
                }
                if (request.Encrypted is { } encrypted && encrypted != network.Encrypted)
                    network = PlanEncryption(draft, network with { Encrypted = encrypted });
                return PlanNetworkName(draft, network, request.Name is null ? before : Names.Label("name", request.Name));
            }, cancel);
        if (written.Value.Name != before || request.Labels is not null || request.Encrypted is not null)
            Record(Kinds.Network, "update", written.Value.Name, by, written.Revision,
                written.Value.Name != before ? $"renamed from {before}"
                : request.Encrypted switch { true => "encrypted", false => "encryption turned off", null => "labels" });
        return written;
    }

    private static Network PlanEncryption(Draft draft, Network network)
    {
        var (nodes, value) = (draft.Snapshot.Nodes.Values, network.Encrypted ? "true" : "false");
        if (network.Encrypted)
            EncryptionRules.RequireTunnels(nodes, "encrypted", value, network.Subnet6 is not null);
        CheckMtu(draft.Snapshot, network.Mtu, network.Encrypted);
        if (nodes.FirstOrDefault(node => node.State != NodeState.Ready) is { } silent)
            throw Refuse.Conflict("node-not-ready", "encrypted", value,
                $"node '{silent.Name}' is unreachable and would keep sending with the old encryption setting",
                $"bring the node back, or remove it with 'overlaynet node rm {silent.Name}'");
        draft.Put(network);
        return network;
    }

    private static Network PlanNetworkName(Draft draft, Network network, string name)
    {
        if (name == network.Name)
            return network;
        if (draft.Snapshot.FindNetwork(name).Value is { } other && other.Name == name)
            throw Refuse.Conflict("name-taken", "name", name, "a network with this name already exists",
                "choose another name, or remove that network first");
        if (draft.Snapshot.EndpointsOf(network).Any())
            throw Refuse.Conflict("network-in-use", "network", network.Name, "the network cannot be renamed while containers are attached",
                "detach the containers first");
        var renamed = network with { Name = name };
        draft.Put(renamed);
        // Whatever comes into the network meanwhile puts this key.
        draft.GuardUnchanged(Keys.Allocation(network.Id));
        draft.Release(Keys.NetworkName(network.Name));
        draft.Claim(Keys.NetworkName(name), network.Id);
        return renamed;
    }
}
