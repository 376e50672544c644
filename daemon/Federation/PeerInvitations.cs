using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Federation;

/// <summary>How two clusters become peers: one makes a token, the other shows it, once and within ten minutes.</summary>
internal sealed class PeerInvitations(ClusterRegistry registry, ClusterSecrets secrets, TimeProvider time)
{
    public const string AcceptPath = "/v1/peering/accept";
    private static readonly TimeSpan Life = TimeSpan.FromMinutes(10);

    /// <summary>An earlier token for the same name ends.</summary>
    public async Task<PeerToken> CreateTokenAsync(PeerTokenRequest request, CancellationToken cancel)
    {
        PeeringRules.CheckNew(registry.Current, request.Name, request.Allow);
        var (secret, site) = (PeerSecrets.New(), await SiteAsync(cancel));
        var stored = $"{request.Name} {request.Allow} {Names.Text((time.GetUtcNow() + Life).ToUnixTimeSeconds())}";
        await EndTokensAsync(request.Name, [new Put(KeyOf(secret), Encoding.ASCII.GetBytes(stored))], cancel);
        return new PeerToken($"ONPEER-1-{TrustBundle.Fingerprint(TrustBundle.Parse(site.Authorities)[0])}-{secret}", site.Managers[0]);
    }

    public async Task RevokeTokenAsync(string name, CancellationToken cancel)
    {
        if (!(await TokensAsync(cancel)).Any(token => token.Name == name))
            throw Refuse.NotFound("peer token", name, "there is no unused peer token with this name",
                "if the token was already used, remove the peer with 'overlaynet peer rm'");
        await EndTokensAsync(name, [], cancel);
    }

    /// <summary>On the side that was given the token.</summary>
    public async Task<Written<Peer>> AddAsync(PeerAddRequest request, string by, CancellationToken cancel)
    {
        if (request.Token.Trim().Split('-') is not ["ONPEER", "1", var fingerprint, var tokenSecret] || !PeerSecrets.IsOne(tokenSecret))
            throw Refuse.Invalid("invalid-token", "token", null, "the value is not a peer token, or is incomplete",
                "copy the whole token that 'overlaynet peer token create' prints in the other cluster");
        var host = HostPort.Parse(request.Host)?.ToString()
            ?? throw Refuse.Invalid("invalid-host", "host", request.Host, "expected the form HOST or HOST:PORT",
                "give the address of a manager of the other cluster");
        var snapshot = registry.Current;
        PeeringRules.CheckNew(snapshot, request.Name, request.Allow);
        if (snapshot.Peers.Values.FirstOrDefault(peer => Find(peer.Site.Authorities, fingerprint) is not null) is { } known)
            throw Refuse.Conflict("already-peers", "token", null, $"the token is from cluster '{known.Name}', which is already a peer",
                $"to add the peer again, first run 'overlaynet peer rm {known.Name}'");
        using var anybody = new PeerClient(request.Name, ClusterTls.CreateUnverifiedHandler(), [host], null);
        var pem = Encoding.ASCII.GetString((await anybody.SendAsync(HttpMethod.Get, "/v1/ca", [], false, cancel)).Body);
        using var authority = Find(pem, fingerprint) ?? throw Refuse.Invalid("wrong-cluster", "host", request.Host,
            "the host is not a manager of the cluster that created the token", "give the address of one of that cluster's managers");
        using var client = new PeerClient(request.Name, ClusterTls.CreateHandler(authority), [host], null);
        var ask = new PeerAcceptRequest(tokenSecret, PeerSecrets.New(), snapshot.ClusterId,
            [.. snapshot.Peers.Values.Select(peer => peer.Slot)], await SiteAsync(cancel));
        var answer = await client.PostAsync(AcceptPath, ask, FederationJson.Default.PeerAcceptRequest,
            FederationJson.Default.PeerAcceptResponse, cancel);
        return await registry.Peers.AddAsync(Checked(answer, request.Name, request.Allow, ask.Secret), ask.Secret, null, by, cancel);
    }

    /// <summary>On the side that made it.</summary>
    public async Task<PeerAcceptResponse> AcceptAsync(PeerAcceptRequest request, string from, CancellationToken cancel)
    {
        if ((await TokensAsync(cancel)).Find(one => one.Key == KeyOf(request.TokenSecret)) is not { IsOver: false } token)
            throw Refuse.Forbidden(from, "the peer token was already used, was revoked or is older than ten minutes",
                "create a new token with 'overlaynet peer token create'");
        await registry.Replica.ConfirmAsync(cancel);
        var slot = Enumerable.Range(0, PeeringRules.Slots).Except(request.UsedSlots)
            .Except(registry.Current.Peers.Values.Select(peer => peer.Slot)).FirstOrDefault(PeeringRules.Slots);
        var peer = Checked(new PeerAcceptResponse(request.ClusterId, slot, request.Site), token.Name, token.Allow, request.Secret);
        var site = await SiteAsync(cancel);
        await registry.Peers.AddAsync(peer with { Invited = true }, request.Secret, token.Key, from, cancel);
        return new PeerAcceptResponse(registry.Current.ClusterId, slot, site);
    }

    private static Peer Checked(PeerAcceptResponse other, string name, string allow, string secret)
    {
        Offers.Check(new PeerOffer(other.Site, []));
        Limits.Check("peers", (uint)other.Slot + 1L, PeeringRules.Slots, "peer clusters, counting the peers of both clusters");
        if (!PeerSecrets.IsOne(secret))
            throw Refuse.Invalid("invalid-secret", "secret", null, "the peering secret is not 32 bytes in hexadecimal",
                "add the peer with 'overlaynet peer add', which generates a valid secret");
        return new Peer
        {
            Id = Names.Id("clusterId", other.ClusterId),
            Name = name,
            Allow = allow,
            Slot = other.Slot,
            SecretHash = PeerSecrets.Hash(secret),
            Site = other.Site,
        };
    }

    private static X509Certificate2? Find(string pem, string fingerprint)
    {
        try
        {
            return TrustBundle.Parse(pem).FirstOrDefault(authority => TrustBundle.Fingerprint(authority) == fingerprint);
        }
        catch (Exception e) when (e is CryptographicException or InvalidDataException)
        {
            return null;
        }
    }

    private static string KeyOf(string secret) => Keys.PeerTokenPrefix + PeerSecrets.Hash(secret);

    private async Task<PeerSite> SiteAsync(CancellationToken cancel) => Offers.Site(registry.Current, await secrets.TrustPemAsync(cancel));

    private async Task<List<Token>> TokensAsync(CancellationToken cancel) =>
    [
        .. from item in (await registry.Store.RangeAsync(Keys.PeerTokenPrefix, cancel: cancel)).Items
           let words = Encoding.ASCII.GetString(item.Value.Span).Split(' ')
           let ends = long.Parse(words[2], CultureInfo.InvariantCulture)
           select new Token(item.Key, words[0], words[1], ends < time.GetUtcNow().ToUnixTimeSeconds()),
    ];

    private async Task EndTokensAsync(string name, IReadOnlyList<Put> instead, CancellationToken cancel)
    {
        var ending = (await TokensAsync(cancel)).Where(token => token.Name == name || token.IsOver).Select(token => token.Key);
        await registry.Store.CommitAsync(new Transaction { Puts = instead, Deletes = [.. ending] }, cancel);
    }

    private sealed record Token(string Key, string Name, string Allow, bool IsOver);
}
