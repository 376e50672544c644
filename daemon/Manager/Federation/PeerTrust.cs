using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Federation;

/// <summary>
/// Fetches the CAs of a peer that has replaced them while this cluster was away. The connection is not verified, so the secret is never
/// sent over it: the peer proves that it knows the secret instead.
/// </summary>
internal static class PeerTrust
{
    /// <param name="clusterId">Of the cluster that answers. Both have the same secret, and an answer must not be reflected.</param>
    public static PeerTrustResponse Answer(string secret, string clusterId, string nonce, string authorities) => new(authorities,
        Convert.ToHexStringLower(HMACSHA256.HashData(Encoding.ASCII.GetBytes(secret),
            Encoding.UTF8.GetBytes($"overlaynet peer trust\n{clusterId}\n{nonce}\n{authorities}"))));

    public static bool IsGenuine(PeerTrustResponse answer, string secret, string peerId, string nonce) =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(answer.Proof),
            Encoding.UTF8.GetBytes(Answer(secret, peerId, nonce, answer.Authorities).Proof));

    /// <returns>Null: no address of the peer gave a genuine answer.</returns>
    public static async Task<string?> FetchAsync(Peer peer, string secret, string ownId, CancellationToken cancel)
    {
        foreach (var address in peer.ManagerAddresses())
        {
            using var client = new PeerClient(peer.Name, ClusterTls.CreateUnverifiedHandler(), [address], null);
            var request = new PeerTrustRequest(ownId, PeerSecrets.New());
            try
            {
                var answer = await client.PostAsync(PeeringApi.Trust, request, cancel);
                Offers.CheckAuthorities(answer.Authorities);
                if (IsGenuine(answer, secret, peer.Id, request.Nonce))
                    return answer.Authorities;
            }
            catch (RegistryException)
            {
                // An earlier release, or no longer our peer. The failed exchange reports that.
            }
        }
        return null;
    }
}
