using System.Globalization;
using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Daemon.Consul.ConsulBody;

namespace OverlayNet.Daemon.Consul;

/// <summary>Checks as Consul's clients register them, in the words of docs/health.md.</summary>
internal static class ConsulChecks
{
    private static readonly string[] Unsupported =
        ["DockerContainerID", "Shell", "AliasNode", "AliasService", "H2PING", "H2PingUseTLS", "GRPCUseTLS", "TCPUseTLS", "TLSServerName",
            "Body", "ProxyHTTP", "OSService", "FailuresBeforeWarning"];

    // A script that ends with 1 warns, and a warning counts as passing.
    private const string ScriptWarning = " || [ $? = 1 ]";

    private static readonly string[] Scripts = ["Args", "ScriptArgs", "Script"];

    /// <param name="check">As it was registered.</param>
    /// <param name="scripts">Whether this node runs what a registration says (consul.scriptChecks).</param>
    /// <exception cref="ConsulException">400: something of it cannot be done here.</exception>
    public static List<string> Spec(JsonObject check, bool scripts = false)
    {
        RefuseOthers(check, "Check.", Unsupported);
        var kinds = ((string[])["TTL", "HTTP", "TCP", "UDP", "GRPC", .. Scripts]).Where(name => IsSet(check[name])).ToList();
        if (!scripts && kinds.FirstOrDefault(Scripts.Contains) is { } script)
            throw Bad($"Check.{script}: script checks are disabled on this node; set consul.scriptChecks to true in overlaynetd.yaml, " +
                $"or, on a manager, run: overlaynet service update --health exec:COMMAND SERVICE");
        if (kinds.Count > 1)
            throw Bad(
                $"Check: {string.Join(" and ", kinds)} are separate checks, but OverlayNet supports one check per instance; keep only one");
        var spec = new List<string>();
        if (Text(check, "TTL") is { } ttl)
        {
            // One word of the application is enough, good or bad: it comes once a TTL, and Consul counts it at once.
            spec.AddRange([$"ttl:{Milliseconds("TTL", ttl)}ms", "successes=1", "failures=1"]);
            return spec;
        }
        if (Text(check, "HTTP") is { } http)
            AddHttp(spec, http, check);
        else if (Text(check, "TCP") is { } tcp)
            spec.Add($"tcp:{Port("TCP", tcp)}");
        else if (Text(check, "UDP") is { } udp)
            spec.Add($"udp:{Port("UDP", udp)}");
        else if (Text(check, "GRPC") is { } grpc)
            spec.Add("grpc:" + grpc[(grpc.LastIndexOf(':') + 1)..]);
        else if (Text(check, "Script") is { } line)
            spec.Add($"exec:{line}{ScriptWarning}");
        else if (kinds is [var arguments])
            spec.Add($"exec:{string.Join(' ', Texts(check, arguments).Select(Quoted))}{ScriptWarning}");
        else
            throw Bad("Check: give TTL, HTTP, TCP, UDP, GRPC or Args; OverlayNet supports no other check types");
        if (Text(check, "Interval") is { } interval)
            spec.Add($"interval={Milliseconds("Interval", interval)}ms");
        if (Text(check, "Timeout") is { } timeout)
            spec.Add($"timeout={Milliseconds("Timeout", timeout)}ms");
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
            && (!Says("timeout=") || asked.TimeoutMs == check.TimeoutMs)
            && (!Says("successes=") || asked.Successes == check.Successes)
            && (!Says("failures=") || asked.Failures == check.Failures);
    }

    private static void AddHttp(List<string> spec, string http, JsonObject check)
    {
        if (!Uri.TryCreate(http, UriKind.Absolute, out var url) || url.Scheme is not ("http" or "https"))
            throw Bad($"HTTP: '{http}' is not an http or https URL");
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

    // Our checks are lines for a shell, Consul's are a program and its arguments.
    private static string Quoted(string argument) => $"'{argument.Replace("'", "'\\''", StringComparison.Ordinal)}'";

    private static string Port(string field, string target) =>
        target.LastIndexOf(':') is >= 0 and var colon ? target[(colon + 1)..]
            : throw Bad($"{field}: '{target}' must have the form HOST:PORT");
}
