using System.Security.Cryptography;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Creates and revokes the read-only tokens of the Consul API.</summary>
public sealed class CatalogTokenRegistry(RegistryCore core)
{
    private const int SecretDigits = 64;

    /// <summary>A token that is not revoked, by its ID or name.</summary>
    public static CatalogToken Find(Snapshot snapshot, string reference) =>
        snapshot.Find(Kinds.CatalogToken, reference).Candidates.Where(token => !token.Revoked).ToList() switch
        {
            [var only] => only,
            [] => throw Refuse.NotFound(Kinds.CatalogToken, reference),
            var several => throw Refuse.Ambiguous(Kinds.CatalogToken, reference, several.Select(one => one.Id), "give one of the IDs"),
        };

    public async Task<Written<CatalogTokenInfo>> CreateAsync(CatalogTokenCreateRequest request, string by, CancellationToken cancel)
    {
        var secret = CatalogToken.Prefix + RandomNumberGenerator.GetHexString(SecretDigits, lowercase: true);
        var name = Names.Label("name", request.Name);
        var start = new CatalogToken { Id = Keys.NewId(), Name = name, SecretHash = CatalogToken.HashOf(secret) };
        var (token, revision) = await core.WriteAsync(
            draft => draft.Snapshot.CatalogTokens.GetValueOrDefault(start.Id) ?? Plan(draft, start, request.Networks ?? []), cancel);
        core.Record(Kinds.CatalogToken, "create", token.Name, by, revision);
        return new(CatalogTokenInfo.Of(token) with { Token = secret }, revision);
    }

    public async Task<Written<CatalogTokenInfo>> RevokeAsync(string reference, string by, CancellationToken cancel)
    {
        var (token, revision) = await core.WriteAsync(
            draft =>
            {
                var valid = Find(draft.Snapshot, reference);
                draft.Put(valid with { Revoked = true });
                return valid;
            }, cancel);
        core.Record(Kinds.CatalogToken, "revoke", token.Name, by, revision);
        return new(CatalogTokenInfo.Of(token), revision);
    }

    private static CatalogToken Plan(Draft draft, CatalogToken start, List<string> networks)
    {
        var snapshot = draft.Snapshot;
        if (NewCapabilities.OlderNode(snapshot, Catalog.Feature) is { } older)
            throw Refuse.Conflict("node-too-old", "name", start.Name,
                $"node '{older.Name}' runs an earlier release, which would not know the token", "upgrade that node first");
        if (snapshot.ValidCatalogTokens.Any(other => other.Name == start.Name))
            throw Refuse.Conflict("name-taken", "name", start.Name, "another catalog token has this name",
                $"choose another name, or run 'overlaynet catalog-token revoke {start.Name}' first");
        Limits.Check("name", snapshot.ValidCatalogTokens.Count() + 1, Limits.CatalogTokens, "catalog tokens");
        var token = start with
        {
            Networks = networks.Count == 0 ? null
                : [.. networks.Select(network => Resolve.Network(snapshot, network).Name).Distinct().Order(StringComparer.Ordinal)],
            CreatedAtUnixMs = draft.NowUnixMs,
        };
        draft.GuardUnchanged(Keys.CatalogTokens);
        draft.Mark(Keys.CatalogTokens, token.Id);
        draft.Put(token);
        return token;
    }
}
