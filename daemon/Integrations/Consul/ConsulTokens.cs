using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>Checks the tokens of requests: the cluster's read-only ones, and the optional one of a host's listener. Thread-safe.</summary>
internal sealed class ConsulTokens(TimeProvider time)
{
    private static readonly TimeSpan ReportedFor = TimeSpan.FromMinutes(5);

    // When each kind of request was last refused: one for each revoked token, and one for all others.
    private readonly ConcurrentDictionary<string, long> _refused = [];

    /// <summary>Why read-only clients were refused lately. A proxy stays healthy then, with its last routes or none.</summary>
    public IEnumerable<string> RecentRefusals =>
        _refused.Where(one => time.GetElapsedTime(one.Value) < ReportedFor).Select(one => one.Key).Order(StringComparer.Ordinal);

    /// <returns>Empty: the request has none.</returns>
    public static string Of(HttpRequest request)
    {
        var bearer = request.Headers.Authorization.ToString().Split(' ', 2) is [var scheme, var value]
            && scheme.Equals("Bearer", StringComparison.OrdinalIgnoreCase) ? value.Trim() : "";
        return new[] { request.Query["token"].ToString(), request.Headers["X-Consul-Token"].ToString(), bearer }
            .FirstOrDefault(token => token.Length > 0, "");
    }

    /// <summary>The file is read for each request, so a new token needs no restart.</summary>
    /// <exception cref="ConsulException">403: the token is not the file's. 500: the node cannot read the file.</exception>
    public static void RequireFileToken(string given, string file)
    {
        var expected = Read(file)
            ?? throw new ConsulException(StatusCodes.Status500InternalServerError, "consul.tokenFile is missing, empty or unreadable");
        if (!Matches(given, CatalogToken.HashOf(expected)))
            throw ConsulException.Denied("the token is missing or wrong; send it as X-Consul-Token, or set CONSUL_HTTP_TOKEN");
    }

    /// <returns>Null: the file is missing, empty or unreadable.</returns>
    public static string? Read(string file)
    {
        try
        {
            return File.ReadAllText(file).Trim() is { Length: > 0 } token ? token : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <exception cref="ConsulException">403: the cluster has no such token, or has revoked it.</exception>
    public CatalogToken RequireReadOnly(string given, Snapshot snapshot)
    {
        // A caller cannot choose a hash, so the time that this search takes tells it nothing about a secret.
        var hash = CatalogToken.HashOf(given);
        var token = snapshot.CatalogTokens.Values.FirstOrDefault(one => one.SecretHash == hash);
        if (token is { Revoked: false })
            return token;
        var reason = token is null ? "the token is missing or unknown" : $"the token {token.Name} is revoked";
        _refused[reason] = time.GetTimestamp();
        throw ConsulException.Denied(
            $"{reason}; create one with 'overlaynet catalog-token create', and send it as X-Consul-Token or set CONSUL_HTTP_TOKEN");
    }

    private static bool Matches(string given, string hash) =>
        CryptographicOperations.FixedTimeEquals(Encoding.ASCII.GetBytes(CatalogToken.HashOf(given)), Encoding.ASCII.GetBytes(hash));
}
