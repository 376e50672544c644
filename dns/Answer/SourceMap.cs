namespace OverlayNet.Dns.Answer;

/// <summary>Source address → scope, for the clients that see more than the network they ask on. Immutable.</summary>
internal sealed class SourceMap(Dictionary<ClientAddress, Scope> scopes)
{
    public Scope? Find(in ClientAddress client) => scopes.GetValueOrDefault(client);
}
