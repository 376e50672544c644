using System.Globalization;
using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Daemon.Consul.ConsulBody;

namespace OverlayNet.Daemon.Consul;

/// <summary>Checks as Consul's clients register them, in the words of docs/reference/health.md.</summary>
internal static class ConsulChecks
{
    private static readonly string[] Scripts = ["Args", "ScriptArgs", "Script"];

    private static readonly string[] Unsupported =
        ["DockerContainerID", "Shell", "AliasNode", "AliasService", "H2PING", "GRPCUseTLS", "TCPUseTLS", "ProxyHTTP", "OSService"];

    /// <summary>The fields of which a check has exactly one.</summary>
    public static IReadOnlyList<string> Kinds { get; } = ["TTL", "HTTP", "TCP", "UDP", "GRPC", .. Scripts];

    /// <param name="scripts">Whether this node runs scripts (consul.scriptChecks).</param>
    /// <returns>One of <see cref="Kinds"/>.</returns>
    public static string KindOf(JsonObject check, bool scripts)
    {
        RefuseOthers(check, "Check.", Unsupported);
        var kinds = Kinds.Where(name => name == "TTL" ? Duration(check, name) is not null : IsSet(check[name])).ToList();
        if (!scripts && kinds.FirstOrDefault(Scripts.Contains) is { } script)
            throw Bad($"Check.{script}: script checks are disabled on this node; set consul.scriptChecks to true in overlaynetd.yaml");
        return kinds switch
        {
            [var kind] => kind,
            [] => throw Bad("Check: give TTL, HTTP, TCP, UDP, GRPC or Args; OverlayNet supports no other check types"),
            _ => throw Bad($"Check: {string.Join(" and ", kinds)} are separate checks; list them one by one in Checks"),
        };
    }

    /// <returns>A line for the shell; null: it is not a script check.</returns>
    public static string? CommandOf(JsonObject check, string kind) => !Scripts.Contains(kind) ? null
        : kind == "Script" ? Text(check, kind)
        : $"exec {string.Join(' ', Texts(check, kind).Select(PosixShell.Quote))}";

    /// <exception cref="ConsulException">400: a backend's own check cannot do the same.</exception>
    public static List<string> Spec(JsonObject check)
    {
        KindOf(check, scripts: false);
        RefuseOthers(check, "Check.", ["TLSServerName", "Body", "DisableRedirects"]);
        // Consul counts each report at once.
        if (Duration(check, "TTL") is { } ttl)
            return [$"ttl:{Milliseconds(ttl)}", "successes=1", "failures=1"];
        var spec = new List<string>();
        if (Text(check, "HTTP") is { } http)
            AddHttp(spec, http, check);
        else if (Text(check, "TCP") is { } tcp)
            spec.Add($"tcp:{Port("TCP", tcp)}");
        else if (Text(check, "UDP") is { } udp)
            spec.Add($"udp:{Port("UDP", udp)}");
        else if (Text(check, "GRPC") is { } grpc)
            spec.Add("grpc:" + grpc[(grpc.LastIndexOf(':') + 1)..]);
        if (Duration(check, "Interval") is { } interval)
            spec.Add($"interval={Milliseconds(interval)}");
        if (Duration(check, "Timeout") is { } timeout)
            spec.Add($"timeout={Milliseconds(timeout)}");
        if (Number(check, "SuccessBeforePassing") is > 0 and { } successes)
            spec.Add($"successes={successes.ToString(CultureInfo.InvariantCulture)}");
        if (Number(check, "FailuresBeforeCritical") is > 0 and { } failures)
            spec.Add($"failures={failures.ToString(CultureInfo.InvariantCulture)}");
        return spec;
    }

    /// <summary>Whether a service's check does what a registration asks for; settings that it leaves out may be anything.</summary>
    public static bool IsMetBy(IReadOnlyList<string> spec, HealthCheck? check)
    {
        if (check is null)
            return false;
        var asked = HealthSpecs.Parse(spec, null)!;
        if (asked.Kind != check.Kind || asked.Port != check.Port
            || asked.Path != check.Path || asked.GrpcService != check.GrpcService || asked.Command != check.Command
            || asked.Method != check.Method || asked.Host != check.Host
            || asked.Verify != check.Verify || !asked.Headers.SequenceEqual(check.Headers))
            return false;
        bool Says(string setting) => spec.Any(word => word.StartsWith(setting, StringComparison.Ordinal));
        return (!(Says("interval=") || asked.Kind == CheckKind.Ttl) || asked.IntervalMs == check.IntervalMs)
            && (!Says("status=") || asked.Status == check.Status)
            && (!Says("timeout=") || asked.TimeoutMs == check.TimeoutMs)
            && (!Says("successes=") || asked.Successes == check.Successes)
            && (!Says("failures=") || asked.Failures == check.Failures);
    }

    private static void AddHttp(List<string> spec, string http, JsonObject check)
    {
        if (!Uri.TryCreate(http, UriKind.Absolute, out var url) || url.Scheme is not ("http" or "https"))
            throw Bad($"HTTP: '{http}' is not an http or https URL");
        if (url.UserInfo.Length > 0 || Fields(check, "Header").Any(header => header.Key.Equals("Host", StringComparison.OrdinalIgnoreCase)))
            throw Bad("HTTP: a backend's own check takes neither credentials in its URL nor a Host header");
        spec.Add($"{url.Scheme}:{url.Port.ToString(CultureInfo.InvariantCulture)}{url.PathAndQuery}");
        // Each instance is asked at its own address, but by the name that its servers know.
        if (!IPAddress.TryParse(url.DnsSafeHost, out _))
            spec.Add($"host={(url.Scheme == "https" ? url.DnsSafeHost : url.Authority)}");
        if (url.Scheme == "https" && !Flag(check, "TLSSkipVerify"))
            spec.Add("verify=yes");
        if (Text(check, "Method") is { } method)
            spec.Add($"method={method}");
        var headers = Fields(check, "Header");
        foreach (var (name, _) in headers)
            spec.AddRange(Texts(headers, name).Select(value => $"header={name}: {value}"));
    }

    private static string Milliseconds(TimeSpan duration) => $"{Names.Text((long)duration.TotalMilliseconds)}ms";

    private static string Port(string field, string target) =>
        target.LastIndexOf(':') is >= 0 and var colon ? target[(colon + 1)..]
            : throw Bad($"{field}: '{target}' must have the form HOST:PORT");
}
