using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Daemon.Consul.ConsulBody;

namespace OverlayNet.Daemon.Consul;

/// <summary>Reads the definition of a check. Pure, but for the time.</summary>
/// <param name="scripts">The setting consul.scriptChecks.</param>
/// <param name="isTrusted">The caller may have the host connect to any address.</param>
internal sealed class CheckRequest(Snapshot snapshot, bool scripts, bool isTrusted, TimeProvider time)
{
    // As in Consul, which has no default interval.
    private static readonly TimeSpan MinInterval = TimeSpan.FromSeconds(1), DefaultInterval = TimeSpan.FromSeconds(5),
        DefaultTimeout = TimeSpan.FromSeconds(10), ScriptTimeout = TimeSpan.FromSeconds(30), MaxInterval = TimeSpan.FromDays(30);

    private static readonly string[] Known = [.. ConsulChecks.Kinds, "ID", "CheckID", "Name", "Notes", "Status", "ServiceID", "Interval",
        "Timeout", "DeregisterCriticalServiceAfter", "SuccessBeforePassing", "FailuresBeforeWarning", "FailuresBeforeCritical", "Method",
        "Header", "Body", "TLSServerName", "TLSSkipVerify", "DisableRedirects", "H2PingUseTLS", "Token", "Namespace", "Partition"];

    public static string Status(string? text) => text is RegisteredCheck.Passing or RegisteredCheck.Warning or RegisteredCheck.Critical
        ? text
        : throw Bad($"Invalid check status: '{Limits.Shown(text ?? "")}'; use passing, warning or critical");

    public LocalCheck Read(JsonObject body, Registration owner, string defaultId, string defaultName)
    {
        var id = Identifier(body, "CheckID") ?? defaultId;
        if (id is ConsulEntries.SerfHealth or RegistrationEdit.NodeMaintenance
            || id.StartsWith(RegistrationEdit.ServiceMaintenance, StringComparison.Ordinal))
            throw Bad($"CheckID: '{id}' is reserved; choose another ID");
        var definition = Definition(body, snapshot.Endpoints.GetValueOrDefault(owner.EndpointId ?? ""));
        var state = new RegisteredCheck(id, Text(body, "Name") ?? defaultName, definition.Type, "", Text(body, "Notes") ?? "");
        return new LocalCheck(state, definition).Report(Status(Text(body, "Status") ?? RegisteredCheck.Critical), "", time);
    }

    private CheckDefinition Definition(JsonObject body, Endpoint? container)
    {
        var field = ConsulChecks.KindOf(body, scripts);
        if (container is null)
            RefuseUnknown(body, "Check.", Known);
        var command = ConsulChecks.CommandOf(body, field);
        var type = command is null ? field.ToLowerInvariant() : CheckDefinition.Script;
        var target = type is CheckDefinition.Ttl or CheckDefinition.Script ? null : Target(field, Text(body, field)!);
        var fromHost = container is not null && isTrusted && IsOtherMachine(target, container);
        var (headers, failures) = (Fields(body, "Header"), (int)(Number(body, "FailuresBeforeCritical") ?? 0));
        var definition = new CheckDefinition
        {
            Type = type,
            Target = target,
            FromHost = fromHost,
            Command = command,
            Interval = type == CheckDefinition.Ttl ? Duration(body, field)!.Value
                : new[] { Bounded(body, "Interval") ?? DefaultInterval, MinInterval }.Max(),
            Timeout = Bounded(body, "Timeout") ?? (command is null ? DefaultTimeout : ScriptTimeout),
            DeregisterAfter = Duration(body, "DeregisterCriticalServiceAfter"),
            SuccessBeforePassing = (int)(Number(body, "SuccessBeforePassing") ?? 0),
            FailuresBeforeWarning = Number(body, "FailuresBeforeWarning") is > 0 and var warning ? (int)warning : failures,
            FailuresBeforeCritical = failures,
            Method = Text(body, "Method") ?? "GET",
            Headers = headers.ToDictionary(header => header.Key, header => Texts(headers, header.Key)),
            Body = Text(body, "Body"),
            ServerName = Text(body, "TLSServerName"),
            SkipVerify = Flag(body, "TLSSkipVerify"),
            DisableRedirects = Flag(body, "DisableRedirects"),
            BackendCheck = container is null || fromHost ? null : BackendCheck(body),
        };
        if (!definition.Method.All(char.IsAsciiLetter))
            throw Bad($"Method: '{Limits.Shown(definition.Method)}' is not an HTTP method; use GET, HEAD or POST, for example");
        if (definition.Headers.FirstOrDefault(one => one.Value.Append(one.Key).Any(text => text.Any(char.IsControl))).Key is { } bad)
            throw Bad($"Header: '{Limits.Shown(bad)}' contains a control character; remove it");
        return definition;
    }

    /// <summary>To a container that registers itself, localhost and its host name mean the container.</summary>
    private static bool IsOtherMachine(Uri? target, Endpoint container) =>
        IPAddress.TryParse(target?.IdnHost, out var address) && !IPAddress.IsLoopback(address)
        && !new[] { container.Address4, container.Address6, IPAddress.Any, IPAddress.IPv6Any }.Contains(address);

    private static Uri Target(string field, string text)
    {
        if (field == "HTTP")
            return Uri.TryCreate(text, UriKind.Absolute, out var url) && url.Scheme is "http" or "https" ? url
                : throw Bad($"HTTP: '{Limits.Shown(text)}' is not an http or https URL");
        return Uri.TryCreate($"{field}://{(text[0] == ':' ? "localhost" : "")}{text}", UriKind.Absolute, out var target) && target.Port > 0
            && target.PathAndQuery.Length <= (field == "GRPC" ? sbyte.MaxValue : 1) ? target
            : throw Bad($"{field}: '{Limits.Shown(text)}' must have the form HOST:PORT");
    }

    private static TimeSpan? Bounded(JsonObject body, string field) => Duration(body, field) is var duration && duration > MaxInterval
        ? throw Bad($"{field}: {body[field]} is too long; use at most {Names.Text((long)MaxInterval.TotalHours)}h")
        : duration;

    private static List<string>? BackendCheck(JsonObject body)
    {
        try
        {
            var words = ConsulChecks.Spec(body);
            var check = HealthSpecs.Parse(words, null)!;
            if (check.Kind != CheckKind.Ttl && Duration(body, "Timeout") is null)
                words.Add($"timeout={Names.Text(Math.Min(check.IntervalMs, (long)DefaultTimeout.TotalMilliseconds))}ms");
            // 429 is a warning, which still gets traffic.
            if (check.Kind is CheckKind.Http or CheckKind.Https)
                words.Add("status=200-399,429");
            return words;
        }
        catch (Exception e) when (e is ConsulException or RegistryException)
        {
            return null;
        }
    }
}
