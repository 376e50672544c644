using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Security;

/// <summary>
/// Two peers share one random secret. A manager shows it as a bearer token, over TLS to a manager of the other's CA; neither CA signs
/// anything for the other cluster.
/// </summary>
internal static class PeerSecrets
{
    public const string Scheme = "Bearer";
    private const int Length = 64;

    public static string New() => RandomNumberGenerator.GetHexString(Length, lowercase: true);

    public static bool IsOne(string text) => text.Length == Length && text.All(char.IsAsciiHexDigitLower);

    public static string Hash(string secret) => Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(secret)));

    /// <param name="authorization">The header of a request.</param>
    /// <returns>Null: it is of no peer.</returns>
    public static Peer? PeerOf(Snapshot snapshot, string? authorization) =>
        authorization?.Split(' ') is [Scheme, var secret] && Hash(secret) is var hash
            ? snapshot.Peers.Values.FirstOrDefault(peer => peer.SecretHash == hash)
            : null;
}
