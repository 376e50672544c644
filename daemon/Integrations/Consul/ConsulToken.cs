using System.Security.Cryptography;
using System.Text;

namespace OverlayNet.Daemon.Consul;

/// <summary>The optional token of the listener. Its file is read for each request, so a new token needs no restart.</summary>
internal static class ConsulToken
{
    /// <exception cref="ConsulException">403: the request lacks the token. 500: the node cannot read it.</exception>
    public static void Require(HttpRequest request, string file)
    {
        var expected = Read(file)
            ?? throw new ConsulException(StatusCodes.Status500InternalServerError, "consul.tokenFile is missing, empty or unreadable");
        var bearer = request.Headers.Authorization.ToString().Split(' ', 2) is [var scheme, var value]
            && scheme.Equals("Bearer", StringComparison.OrdinalIgnoreCase) ? value.Trim() : "";
        var given = new[] { request.Query["token"].ToString(), request.Headers["X-Consul-Token"].ToString(), bearer }
            .FirstOrDefault(token => token.Length > 0, "");
        if (!CryptographicOperations.FixedTimeEquals(Digest(given), Digest(expected)))
            throw new ConsulException(StatusCodes.Status403Forbidden,
                "Permission denied: the token is missing or wrong; send it as X-Consul-Token, or set CONSUL_HTTP_TOKEN");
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

    private static byte[] Digest(string token) => SHA256.HashData(Encoding.UTF8.GetBytes(token));
}
