using System.Globalization;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>keepalived's checks of real servers, each with its own, as the one check of a service.</summary>
internal static class BackendCheck
{
    private const int InitialLoop = 60_000, InitialTimeout = 5000;
    private static readonly string[] Kinds = ["HTTP_GET", "SSL_GET", "TCP_CHECK", "SMTP_CHECK", "DNS_CHECK", "UDP_CHECK", "PING_CHECK",
        "MISC_CHECK", "FILE_CHECK", "BFD_CHECK"];

    public static List<Setting?> Of(Statement server, List<Statement> backends, bool isUdp, Imported into)
    {
        var checks = backends.SelectMany(backend => backend.All(Kinds).Select(check => (Backend: backend, Check: check))).ToList();
        // Defaults for the checks, which may override them or be absent.
        server.All("delay_loop", "connect_timeout", "retry", "virtualhost");
        if (checks.Count == 0)
            return [];
        var (backend, check) = checks[0];
        foreach (var other in checks.Skip(1).Where(other => other.Check.Skip().Text != check.Text))
            into.Note(other.Check.Place, "this health check differs from the virtual server's first, and a service can have only one check",
                "verify that the first check suits all backends, or create a second service");
        foreach (var other in backends.Where(other => other.All(Kinds).Count == 0))
            into.Note(other.Place, "this real server has no health check, but a service checks all its backends",
                "verify that it passes the check of the other real servers");
        var options = new List<string>();
        if (Kind(check, backend, server, isUdp, options, into) is not { } kind)
            return [];
        string? Said(string keyword) => (check.Last(keyword) ?? backend.Last(keyword) ?? server.Last(keyword))?.Value;
        var interval = KeepalivedImport.Milliseconds(Said("delay_loop")) ?? InitialLoop;
        var timeout = Math.Min(interval, KeepalivedImport.Milliseconds(Said("connect_timeout")) ?? InitialTimeout);
        var retries = int.TryParse(Said("nb_get_retry") ?? Said("retry"), NumberStyles.None, CultureInfo.InvariantCulture, out var retry)
            ? retry
            : check.Keyword == "DNS_CHECK" ? 3 : 1;
        return
        [
            new("health", kind),
            new("health-interval", Durations.FormatPortable(interval)),
            new("health-timeout", Durations.FormatPortable(timeout)),
            new("health-failures", Output.Text.Number(Math.Clamp(retries + 1, 1, 100))),
            new("health-successes", "1"),
            Imported.Several("health-options", options),
        ];
    }

    /// <returns>Null: there is no such check here, which has been said.</returns>
    private static string? Kind(Statement check, Statement backend, Statement server, bool isUdp, List<string> options, Imported into)
    {
        var port = check.Last("connect_port")?.Value;
        foreach (var more in check.All("connect_ip", "bindto", "bind_if", "bind_port", "fwmark", "host", "http_protocol"))
            into.Note(more.Skip().Place, $"health check option '{more.Keyword}' is not imported",
                "OverlayNet has no equivalent option; verify that each backend passes the check at its own address without this option");
        switch (check.Keyword)
        {
            case "HTTP_GET" or "SSL_GET":
                return Http(check, backend, server, port, options, into);
            case "TCP_CHECK":
                return port is null ? "tcp" : $"tcp:{port}";
            case "SMTP_CHECK":
                into.Note(check.Place, "SMTP_CHECK is not supported", "a TCP connect check is used instead");
                return port is null ? "tcp" : $"tcp:{port}";
            case "DNS_CHECK":
                options.Add($"send={Query(check.Last("name")?.Value ?? ".", check.Last("type")?.Value ?? "SOA")}");
                options.Add(@"expect=\x12\x34");
                return port is null ? "udp" : $"udp:{port}";
            case "UDP_CHECK":
                if (check.Last("payload") is { } payload)
                    options.Add($"send={Hex(payload)}");
                if (check.Last("require_reply") is { Words.Count: > 1 } reply && !Hex(reply).Contains('X', StringComparison.Ordinal))
                    options.Add($"expect={Hex(reply)}");
                return port is null ? "udp" : $"udp:{port}";
            case "PING_CHECK":
                into.Note(check.Place, "PING_CHECK is not supported",
                    isUdp
                        ? "a UDP port check is used instead"
                        : "a TCP connect check is used instead");
                return isUdp ? "udp" : "tcp";
            default:
                into.Note(check.Skip().Place, $"{check.Keyword} runs on the keepalived host and is not imported",
                    "expose the backend's health over HTTP, and set 'health: http:8080/ready'");
                return null;
        }
    }

    private static string Http(Statement check, Statement backend, Statement server, string? port, List<string> options, Imported into)
    {
        var urls = check.All("url");
        foreach (var url in urls.Skip(1))
            into.Note(url.Skip().Place, "only the first URL of a health check is imported",
                "make the first URL fail whenever this URL would fail");
        var first = urls.FirstOrDefault() ?? check;
        foreach (var more in first.All("digest", "regex", "regex_no_match"))
            into.Note(more.Place, $"'{more.Keyword}' is not imported",
                "use 'health-options: [body=TEXT]' to require text in the response body");
        if ((first.Last("virtualhost") ?? check.Last("virtualhost") ?? backend.Last("virtualhost") ?? server.Last("virtualhost"))
            ?.Value is { } host)
            options.Add($"host={host}");
        options.Add($"status={(first.Last("status_code") is { } status ? string.Join(',', status.Words.Skip(1)) : "200-299")}");
        var path = first.Last("path")?.Value ?? "/";
        return $"{(check.Keyword == "SSL_GET" ? "https" : "http")}:{port}{(path.StartsWith('/') ? path : "/" + path)}";
    }

    /// <summary>A query of RFC 1035 section 4.1 with the id 0x1234.</summary>
    private static string Query(string name, string type)
    {
        var number = type.ToUpperInvariant() switch { "A" => 1, "NS" => 2, "CNAME" => 5, "MX" => 15, "TXT" => 16, "AAAA" => 28, _ => 6 };
        var query = new StringBuilder(@"\x12\x34\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00");
        foreach (var label in name.Split('.', StringSplitOptions.RemoveEmptyEntries))
            query.Append(CultureInfo.InvariantCulture, $@"\x{label.Length:x2}{label}");
        return query.Append(CultureInfo.InvariantCulture, $@"\x00\x00\x{number:x2}\x00\x01").ToString();
    }

    private static string Hex(Statement line) =>
        string.Concat(line.Words.Skip(1).SelectMany(word => (word.Length % 2 == 0 ? word : "0" + word).Chunk(2))
            .Select(pair => $@"\x{new string(pair)}"));
}
