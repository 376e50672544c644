using OverlayNet.Dns.Table;

namespace OverlayNet.Dns.Answer;

/// <summary>Source address → scope, for the clients that see more than the network they ask on. Immutable.</summary>
internal sealed class SourceMap
{
    private readonly Dictionary<ClientAddress, Scope> _scopes;

    public SourceMap(Dictionary<ClientAddress, Scope> scopes)
    {
        _scopes = scopes;
        Views = [.. scopes.Values.Distinct().SelectMany(scope => scope.Views).Distinct()];
    }

    /// <summary>The networks that any of these clients sees.</summary>
    public NetworkView[] Views { get; }

    public IEnumerable<Scope> Scopes => _scopes.Values;

    public Scope? Find(in ClientAddress client) => _scopes.GetValueOrDefault(client);
}
