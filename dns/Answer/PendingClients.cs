namespace OverlayNet.Dns.Answer;

/// <summary>This node's <see cref="PendingClient"/>s by address. One thread writes, any may read.</summary>
internal sealed class PendingClients
{
    private volatile Dictionary<ClientAddress, PendingClient> _byAddress = [];

    public void Set(IEnumerable<PendingClient> clients) =>
        _byAddress = clients.DistinctBy(client => client.Address).ToDictionary(client => ClientAddress.From(client.Address));

    public PendingClient? Find(in ClientAddress client) =>
        _byAddress is { Count: > 0 } all && all.TryGetValue(client, out var pending) ? pending : null;
}
