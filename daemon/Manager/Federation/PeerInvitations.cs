using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Federation;

/// <summary>How two clusters become peers: one makes a token, the other shows it, once and within ten minutes.</summary>
internal sealed class PeerInvitations(ClusterRegistry registry, ClusterSecrets secrets, TimeProvider time)
{
    private static readonly TimeSpan Life = TimeSpan.FromMinutes(10);

    /// <summary>An earlier token for the same name ends.</summary>
    public async Task<PeerToken> CreateTokenAsync(PeerTokenRequest request, CancellationToken cancel)
    {
        var renewed = request.Renew ? PeeringRules.Named(registry.Current, request.Name) : null;
        var allow = request.Allow ?? renewed?.Allow ?? "read";
        if (renewed is null)
            PeeringRules.CheckNew(registry.Current, request.Name, allow);
        else if (request.Allow is not null)
            throw Refuse.Invalid("invalid-allow", "allow", allow, "a token that renews a peering does not change the access level",
                $"leave --allow out, and run 'overlaynet peer update --allow LEVEL {renewed.Name}'");
        var (secret, site) = (PeerSecrets.New(), await SiteAsync(cancel));
        var stored = $"{request.Name} {allow} {Names.Text((time.GetUtcNow() + Life).ToUnixTimeSeconds())} {renewed?.Id}".TrimEnd();
        await EndTokensAsync(request.Name, [new Put(KeyOf(secret), Encoding.ASCII.GetBytes(stored))], cancel);
        return new PeerToken($"ONPEER-1-{TrustBundle.Fingerprint(TrustBundle.Parse(site.Authorities)[0])}-{secret}", site.Managers[0],
            registry.Dc);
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
        var (token, host, snapshot) = (Parse(request.Token), AddressOf("host", request.Host), registry.Current);
        PeeringRules.CheckNew(snapshot, request.Name, request.Allow);
        if (snapshot.Peers.Values.FirstOrDefault(peer => Find(peer.Site.Authorities, token.Fingerprint) is not null) is { } known)
            throw Refuse.Conflict("already-peers", "token", null, $"the token is from cluster '{known.Name}', which is already a peer",
                $"to replace the peering's secret, run 'overlaynet peer update --token TOKEN {known.Name}'");
        var (answer, secret) = await RedeemAsync(request.Name, token, [host], null, cancel);
        // Behind NAT, the peer's managers do not know the address at which they are reached.
        var peer = Checked(answer, request.Name, request.Allow, secret) with
        {
            Addresses = answer.Site.Managers.Contains(host) ? null : [host],
        };
        return await registry.Peers.AddAsync(peer, secret, null, by, cancel);
    }

    /// <summary>Changes a peer's addresses, access level or secret.</summary>
    public async Task<Written<Peer>> UpdateAsync(string name, PeerUpdateRequest request, string by, CancellationToken cancel)
    {
        var before = PeeringRules.Named(registry.Current, name);
        PeeringRules.CheckAllow(request.Allow ?? before.Allow);
        Limits.Check("addresses", request.Addresses?.Count ?? 0, PeeringRules.MaxAddresses, "addresses of a peer");
        var addresses = request.Addresses?.Select(address => AddressOf("addresses", address)).Distinct().ToList();
        var labels = request.Labels is null ? null : Names.UserLabels(request.Labels);
        Peer Changed(Peer peer) => peer with
        {
            Allow = request.Allow ?? peer.Allow,
            Addresses = addresses is [] ? null : addresses ?? peer.Addresses,
            Labels = labels is { Count: 0 } ? null : labels ?? peer.Labels,
        };
        if (request.Token is null)
            return await registry.Peers.UpdateAsync(name, Changed, null, null, by, cancel);
        var (answer, secret) = await RedeemAsync(name, Parse(request.Token), Changed(before).ManagerAddresses(), before, cancel);
        var fresh = Checked(answer, name, before.Allow, secret);
        return await registry.Peers.UpdateAsync(name, peer => Renewed(Changed(peer), fresh), secret, null, by, cancel);
    }

    /// <summary>On the side that made it.</summary>
    public async Task<PeerAcceptResponse> AcceptAsync(PeerAcceptRequest request, string from, CancellationToken cancel)
    {
        if ((await TokensAsync(cancel)).Find(one => one.Key == KeyOf(request.TokenSecret)) is not { IsOver: false } token)
            throw Refuse.Forbidden(from, "the peer token was already used, was revoked or is older than ten minutes",
                "create a new token with 'overlaynet peer token create'");
        await registry.Replica.ConfirmAsync(cancel);
        var snapshot = registry.Current;
        var renewed = token.Renews is null ? null : snapshot.Peers.GetValueOrDefault(token.Renews);
        if ((request.Renews ?? snapshot.ClusterId) != snapshot.ClusterId || (token.Renews is not null && renewed?.Id != request.ClusterId))
            throw Refuse.Forbidden(from, "the token is for another peering", "create a token for this peering");
        var slot = Enumerable.Range(0, PeeringRules.Slots).OrderBy(one => one != renewed?.Slot).Except(request.UsedSlots)
            .Except(snapshot.Peers.Values.Where(peer => peer != renewed).Select(peer => peer.Slot)).FirstOrDefault(PeeringRules.Slots);
        // Where both keep the peering, each keeps its addresses too.
        var isInvited = request.Renews is null || (renewed?.Invited ?? true);
        var peer = Checked(new PeerAcceptResponse(request.ClusterId, slot, request.Site, !isInvited), token.Name, token.Allow,
            request.Secret);
        var site = await SiteAsync(cancel);
        await (renewed is null ? registry.Peers.AddAsync(peer, request.Secret, token.Key, from, cancel)
            : registry.Peers.UpdateAsync(renewed.Name, known => Renewed(known, peer), request.Secret, token.Key, from, cancel));
        return new PeerAcceptResponse(snapshot.ClusterId, slot, site, isInvited);
    }

    private static (string Fingerprint, string Secret) Parse(string token) =>
        token.Trim().Split('-') is ["ONPEER", "1", var fingerprint, var secret] && PeerSecrets.IsOne(secret) ? (fingerprint, secret)
            : throw Refuse.Invalid("invalid-token", "token", null, "the value is not a peer token, or is incomplete",
                "copy the whole token that 'overlaynet peer token create' prints in the other cluster");

    private static string AddressOf(string field, string? text) => HostPort.Parse(text ?? "")?.ToString()
        ?? throw Refuse.Invalid("invalid-host", field, text, "expected the form HOST or HOST:PORT",
            "give the address of a manager of the other cluster");

    /// <summary>The nodes and exports stay until the next exchange, so that traffic continues.</summary>
    private static Peer Renewed(Peer known, Peer fresh) => known.Id != fresh.Id
        ? throw Refuse.Invalid("wrong-cluster", "token", null, $"the token is not from peer {known.Name}",
            "remove the new peer in the cluster that created the token, and create a token in the right one")
        : known with
        {
            SecretHash = fresh.SecretHash,
            Slot = fresh.Slot,
            Invited = fresh.Invited,
            Site = known.Site with { Authorities = fresh.Site.Authorities, Managers = fresh.Site.Managers },
        };

    /// <summary>Shows a token to the cluster that made it, with the secret that both use from then on.</summary>
    /// <param name="renewed">The peer that the token is expected from; null: a new one.</param>
    private async Task<(PeerAcceptResponse Answer, string Secret)> RedeemAsync(string name, (string Fingerprint, string Secret) token,
        List<string> hosts, Peer? renewed, CancellationToken cancel)
    {
        using var anybody = new PeerClient(name, ClusterTls.CreateUnverifiedHandler(), hosts, null);
        var pem = Encoding.ASCII.GetString((await anybody.SendAsync(HttpMethod.Get, ClusterApi.Authority.Target, [], false, cancel)).Body);
        using var authority = Find(pem, token.Fingerprint) ?? throw Refuse.Invalid("wrong-cluster", "host", string.Join(", ", hosts),
            "the host is not a manager of the cluster that created the token", "give the address of one of that cluster's managers");
        using var client = new PeerClient(name, ClusterTls.CreateHandler(authority), hosts, null);
        var slots = registry.Current.Peers.Values.Where(peer => peer.Id != renewed?.Id).Select(peer => peer.Slot);
        var ask = new PeerAcceptRequest(token.Secret, PeerSecrets.New(), registry.Current.ClusterId, [.. slots], await SiteAsync(cancel),
            renewed?.Id);
        return (await client.PostAsync(PeeringApi.Accept, ask, cancel), ask.Secret);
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
            Invited = !other.Invited,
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
           select new Token(item.Key, words[0], words[1], ends < time.GetUtcNow().ToUnixTimeSeconds(), words.ElementAtOrDefault(3)),
    ];

    private async Task EndTokensAsync(string name, IReadOnlyList<Put> instead, CancellationToken cancel)
    {
        var ending = (await TokensAsync(cancel)).Where(token => token.Name == name || token.IsOver).Select(token => token.Key);
        await registry.Store.CommitAsync(new Transaction { Puts = instead, Deletes = [.. ending] }, cancel);
    }

    /// <param name="Renews">The id of the peer whose secret it replaces; null: it adds a peer.</param>
    private sealed record Token(string Key, string Name, string Allow, bool IsOver, string? Renews);
}
