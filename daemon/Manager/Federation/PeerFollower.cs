using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Federation;

/// <summary>
/// Exchanges offers with each peer and writes theirs into this registry, so that agents only ever listen to their own managers. Question
/// and answer both carry an offer: one side that reaches and trusts the other is enough, as behind NAT or after a CA was replaced.
/// Nothing in this cluster waits for it.
/// </summary>
internal sealed class PeerFollower(ClusterRegistry registry, ClusterSecrets secrets, OfferHold hold, string nodeId, TimeProvider time)
{
    private const string Name = "data centres";
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500), Silent = TimeSpan.FromSeconds(5),
        AfterFailure = TimeSpan.FromSeconds(2), ManagerSilent = TimeSpan.FromSeconds(3);

    // By the hash of the secret: a cluster that is removed and added again begins again.
    private readonly ConcurrentDictionary<string, Contact> _contacts = [];
    private readonly RelayUpkeep _relays = new(registry);

    public Loop Loop => Loop.Every("data centres", Interval, AskPeersAsync);

    private async Task AskPeersAsync(CancellationToken stop)
    {
        var peers = registry.Current.Peers.Values.ToList();
        foreach (var gone in _contacts.Keys.Except(peers.Select(peer => peer.SecretHash)))
        {
            if (_contacts.TryRemove(gone, out var contact))
                contact.Client?.Dispose();
        }
        var isOurTurn = IsThisManagersTurn();
        // Each by itself: a dead peer delays no other.
        foreach (var peer in peers.Where(peer => ContactOf(peer).Asking.IsCompleted && isOurTurn))
            ContactOf(peer).Asking = Supervisor.GuardAsync(Name, peer.Name, () => AskAsync(peer, stop), stop);
        if (isOurTurn)
            await Supervisor.GuardAsync(Name, "relays", () => _relays.RunOnceAsync(stop), stop);
        else
            _relays.Pause();
    }

    /// <summary>A peer's manager asks.</summary>
    public async Task<PeerExchange> AnswerAsync(Peer peer, PeerExchange question, CancellationToken cancel)
    {
        if (registry.IsStale)
            throw Refuse.Unavailable("this manager cannot reach a majority of the managers");
        await TakeAsync(peer, question, cancel);
        return await SayAsync(peer, question.Has, cancel);
    }

    /// <inheritdoc cref="PeerTrust"/>
    public async Task<PeerTrustResponse> AnswerAsync(PeerTrustRequest request, string from, CancellationToken cancel)
    {
        if (!PeerSecrets.IsOne(request.Nonce) || registry.Current.Peers.GetValueOrDefault(request.ClusterId) is not { } peer)
            throw Refuse.Forbidden(from, "the caller is not a peer of this cluster", "peer the clusters again");
        return PeerTrust.Answer(await SecretOfAsync(peer, cancel), registry.Current.ClusterId, request.Nonce,
            (await secrets.TrustAsync(cancel)).Pem);
    }

    /// <summary>Passes a request with <see cref="Protocol.DcHeader"/> on, and its answer back.</summary>
    public async Task PassOnAsync(ApiCall call, string name)
    {
        var (peer, request, response) = (PeeringRules.Named(registry.Current, name), call.Context.Request, call.Context.Response);
        var client = await ClientOfAsync(peer, call.Aborted);
        if (peer.Silence is { } silence)
            throw client.Failure("peer-silent",
                $"has been unreachable since {DateTimeOffset.FromUnixTimeMilliseconds(silence.SinceUnixMs):u}",
                "run 'overlaynet peer ls' to see the reason");
        var (status, body) = await client.SendAsync(new HttpMethod(request.Method), request.Path + request.QueryString,
            await RequestBody.BytesAsync(request, call.Aborted), request.Method != "GET" || request.Query.ContainsKey("wait"),
            call.Aborted);
        (response.StatusCode, response.ContentType) = ((int)status, "application/json");
        await response.Body.WriteAsync(body, call.Aborted);
    }

    /// <summary>
    /// Exchanges at once, so that a command that follows an export in another cluster finds it. Twice, because the manager that answers
    /// numbers a new export only when it has this cluster's offer.
    /// </summary>
    public Task RefreshAsync(CancellationToken cancel) => Task.WhenAll(registry.Current.Peers.Values.Where(peer => peer.Silence is null)
        .Select(async peer => await ExchangeAsync(peer, cancel) ?? await ExchangeAsync(peer, cancel)));

    private Contact ContactOf(Peer peer) => _contacts.GetOrAdd(peer.SecretHash, _ => new Contact());

    /// <summary>The first manager that is heard does it. Two at once do no harm.</summary>
    private bool IsThisManagersTurn() => !registry.IsStale && !registry.Current.Managers.Any(node =>
        WitnessRules.DutyOrder.Compare(node, registry.Current.Nodes.GetValueOrDefault(nodeId)) < 0
            && registry.Heartbeats.SinceHeard(node.Id) < ManagerSilent);

    private async Task AskAsync(Peer peer, CancellationToken stop)
    {
        var (contact, began) = (ContactOf(peer), time.GetUtcNow());
        if (await ExchangeAsync(peer, stop) is not { } failure)
            return;
        if (PeerClient.IsRefusal(failure) && !registry.IsStale
            && await PeerTrust.FetchAsync(peer, await SecretOfAsync(peer, stop), registry.Current.ClusterId, stop) is { } authorities
            && authorities != peer.Site.Authorities)
        {
            await registry.Peers.ChangeAsync(peer.Id,
                (_, known) => known with { Site = known.Site with { Authorities = authorities } }, stop);
            return;
        }
        var since = contact.FailingSince ??= began;
        var silence = new PeerSilence(peer.Silence?.SinceUnixMs ?? since.ToUnixTimeMilliseconds(), failure.Message)
        {
            Refused = PeerClient.IsRefusal(failure),
        };
        if (peer.Silence?.Refused != silence.Refused && time.GetUtcNow() - since >= Silent && !registry.IsStale)
            await registry.Peers.ChangeAsync(peer.Id, (_, known) => known with { Silence = silence }, stop);
        await Task.Delay(AfterFailure, time, stop);
    }

    /// <returns>Why it failed; null: it did not.</returns>
    private async Task<Exception?> ExchangeAsync(Peer peer, CancellationToken cancel)
    {
        try
        {
            var (contact, type) = (ContactOf(peer), FederationJson.Default.PeerExchange);
            var question = await SayAsync(peer, contact.TheyHave, cancel);
            var answer = await (await ClientOfAsync(peer, cancel)).PostAsync(PeeringApi.Exchange, question, cancel);
            contact.TheyHave = answer.Has;
            await TakeAsync(peer, answer, cancel);
            return null;
        }
        catch (Exception e) when (e is RegistryException or RegistryStoreException)
        {
            return e;
        }
    }

    private async Task<PeerExchange> SayAsync(Peer peer, string theyHave, CancellationToken cancel)
    {
        var (contact, authorities) = (ContactOf(peer), (await secrets.TrustAsync(cancel)).Pem);
        if (hold.Holds(peer))
            return new PeerExchange("", contact.Theirs?.Digest ?? "");
        // Now and then without a change, too: weights of endpoints that start slowly grow with the time.
        if (contact.Ours is not { } ours || ours.Revision != registry.Current.Revision || ours.Offer.Site.Authorities != authorities
            || time.GetElapsedTime(ours.At) > Silent || contact.IsWaiting)
        {
            peer = PeeringRules.Named(registry.Current, peer.Name);
            if (Numbered(registry.Current, peer, contact) != peer)
                await registry.Peers.ChangeAsync(peer.Id, (draft, known) => Numbered(draft.Snapshot, known, contact), cancel);
            var snapshot = registry.Current;
            peer = PeeringRules.Named(snapshot, peer.Name);
            var usage = PeerNumbers.Usage(peer, registry.Peers.NodesBehind(peer));
            contact.IsWaiting = usage.Behind.Count > 0 || peer.EndedExports is not null || peer.MissedNumbers is not null
                || PeerNumbers.Assign(snapshot, peer, true, _ => true) != peer;
            var offer = Offers.For(snapshot, peer, authorities, time.GetUtcNow(),
                contact.Ours is { Source: { } source } last ? (source, last.Offer) : null);
            offer = offer with { Site = offer.Site with { Usage = usage } };
            var digest = SHA256.HashData(JsonSerializer.SerializeToUtf8Bytes(offer, FederationJson.Default.PeerOffer));
            contact.Ours = ours = new KnownOffer(offer, Convert.ToHexString(digest), snapshot.Revision, time.GetTimestamp(), snapshot);
        }
        return new PeerExchange(ours.Digest, contact.Theirs?.Digest ?? "", ours.Digest == theyHave ? null : ours.Offer);
    }

    private Peer Numbered(Snapshot snapshot, Peer peer, Contact contact)
    {
        if (peer.EndedExports is not null && registry.Peers.NodesBehind(peer).Count == 0)
            peer = peer with { EndedExports = null };
        var isHeard = contact.Taken is var (incarnation, at) && incarnation == snapshot.Incarnation && time.GetElapsedTime(at) < Silent;
        var next = PeerNumbers.Assign(snapshot, peer, isHeard, node => registry.Peers.KnowsPeering(node, peer));
        return PeerNumbers.WithMissed(snapshot, peer, next, registry.Peers.IsAway, node => registry.Peers.KnowsNumbers(node, peer));
    }

    private async Task TakeAsync(Peer peer, PeerExchange said, CancellationToken cancel)
    {
        var contact = ContactOf(peer);
        if (said.Offer is not null)
        {
            Offers.Check(said.Offer);
            contact.Theirs = new KnownOffer(said.Offer, said.Digest, Revision: -1, time.GetTimestamp());
        }
        contact.FailingSince = null;
        // Again after each change here: a new import needs its servers, although the offer is the same.
        var snapshot = registry.Current;
        if (contact.Theirs is not { } theirs || theirs.Digest != said.Digest)
            return;
        if (theirs.Revision != snapshot.Revision)
        {
            await registry.Peers.TakeSiteAsync(peer.Id, theirs.Offer.Site, cancel);
            await registry.Peers.FollowOfferAsync(peer.Name, theirs.Offer, cancel);
            contact.Theirs = theirs with { Revision = snapshot.Revision };
        }
        contact.Taken = (snapshot.Incarnation, time.GetTimestamp());
    }

    private async Task<string> SecretOfAsync(Peer peer, CancellationToken cancel)
    {
        var key = Keys.PeerSecret(peer.Id);
        var stored = (await registry.Store.RangeAsync(key, cancel: cancel)).Items.FirstOrDefault(item => item.Key == key)
            ?? throw Refuse.NotFound(Kinds.Peer, peer.Name);
        return Encoding.ASCII.GetString(stored.Value.Span);
    }

    private async Task<PeerClient> ClientOfAsync(Peer peer, CancellationToken cancel)
    {
        var (contact, addresses) = (ContactOf(peer), peer.ManagerAddresses());
        var place = peer.Site.Authorities + string.Join(' ', addresses);
        if (contact.Client is { } known && contact.Place == place)
            return known;
        var secret = await SecretOfAsync(peer, cancel);
        // The client before may be in use. Its connections are closed when they have been idle for a minute.
        var client = new PeerClient(peer.Name, ClusterTls.CreateHandler(TrustBundle.Parse(peer.Site.Authorities)), addresses, secret);
        (contact.Client, contact.Place) = (client, place);
        return client;
    }

    /// <param name="Revision">Of this registry, when the offer was made from it or written into it.</param>
    /// <param name="Source">What our own offer was made from.</param>
    private sealed record KnownOffer(PeerOffer Offer, string Digest, long Revision, long At, Snapshot? Source = null);

    /// <summary>What this manager remembers of a peer. If two exchanges overwrite each other, the next one puts it right.</summary>
    private sealed class Contact
    {
        public Task Asking { get; set; } = Task.CompletedTask;
        public PeerClient? Client { get; set; }

        /// <summary>The CAs and managers that <see cref="Client"/> was made for.</summary>
        public string Place { get; set; } = "";
        public KnownOffer? Ours { get; set; }
        public KnownOffer? Theirs { get; set; }

        /// <summary>When <see cref="Theirs"/> was last confirmed and in the registry, and in which of the registry's generations.</summary>
        public (long Incarnation, long At)? Taken { get; set; }

        /// <summary><see cref="Ours"/> will change without a new revision: when nodes catch up, or the peer answers.</summary>
        public bool IsWaiting { get; set; }
        public string TheyHave { get; set; } = "";
        public DateTimeOffset? FailingSince { get; set; }
    }
}
