using System.Text.Json.Serialization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Consul;

/// <summary>A registration as its own node knows it: with the definitions of its checks.</summary>
/// <param name="Service">Without its checks.</param>
internal sealed record LocalRegistration(Registration Service, IReadOnlyList<LocalCheck> Checks, int Format = LocalRegistration.KnownFormat)
{
    public const int KnownFormat = 1;

    public Registration ToContract() => Service with { Checks = [.. Checks.Select(check => check.State)] };

    public LocalCheck? Find(string checkId) => Checks.FirstOrDefault(check => check.State.Id == checkId);

    public LocalRegistration Without(string checkId) => this with { Checks = [.. Checks.Where(check => check.State.Id != checkId)] };

    public LocalRegistration With(LocalCheck check) =>
        this with { Checks = [.. Without(check.State.Id).Checks.Append(check).OrderBy(one => one.State.Id, StringComparer.Ordinal)] };
}

/// <param name="Definition">Null for maintenance mode.</param>
/// <param name="ReportedAtUnixMs">Carries a TTL across a restart.</param>
internal sealed record LocalCheck(RegisteredCheck State, CheckDefinition? Definition, long ReportedAtUnixMs = 0)
{
    private const int MaxOutput = 4096;

    /// <summary>The timestamp of the last result.</summary>
    [JsonIgnore]
    public long ReportedAt { get; set; }

    /// <summary>The timestamp at which it got its status, or at which the daemon started.</summary>
    [JsonIgnore]
    public long StatusSince { get; set; }

    public LocalCheck Report(string status, string output, TimeProvider time) => this with
    {
        State = State with { Status = status, Output = Truncate(output) },
        ReportedAtUnixMs = time.GetUtcNow().ToUnixTimeMilliseconds(),
        ReportedAt = time.GetTimestamp(),
        StatusSince = status == State.Status && StatusSince != 0 ? StatusSince : time.GetTimestamp(),
    };

    private static string Truncate(string text) =>
        text.Length <= MaxOutput ? text : text[..(char.IsLowSurrogate(text[MaxOutput]) ? MaxOutput - 1 : MaxOutput)];
}

/// <summary>What a check does. Compared by reference: each has its own loop.</summary>
internal sealed class CheckDefinition
{
    public const string Ttl = "ttl", Http = "http", Tcp = "tcp", Udp = "udp", Grpc = "grpc", Script = "script";

    public required string Type { get; init; }

    /// <summary>For a network check, also one that is not HTTP.</summary>
    public Uri? Target { get; init; }

    /// <summary>For a container: the check goes to its target from the host, and not to the container's address.</summary>
    public bool FromHost { get; init; }

    /// <summary>A script, as a line for the shell.</summary>
    public string? Command { get; init; }

    /// <summary>Or the TTL.</summary>
    public TimeSpan Interval { get; init; }
    public TimeSpan Timeout { get; init; }
    public TimeSpan? DeregisterAfter { get; init; }
    public int SuccessBeforePassing { get; init; }
    public int FailuresBeforeWarning { get; init; }
    public int FailuresBeforeCritical { get; init; }
    public required string Method { get; init; }
    public required Dictionary<string, List<string>> Headers { get; init; }
    public string? Body { get; init; }
    public string? ServerName { get; init; }
    public bool SkipVerify { get; init; }
    public bool DisableRedirects { get; init; }

    /// <summary>The same check as a backend's own, in the form of <c>--health</c>; null: there is no such form.</summary>
    public List<string>? BackendCheck { get; init; }
}

[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, Converters = [typeof(IPAddressConverter)])]
[JsonSerializable(typeof(LocalRegistration))]
internal sealed partial class LocalRegistrationJson : JsonSerializerContext;
