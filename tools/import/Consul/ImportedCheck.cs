using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;
using static OverlayNet.Tools.Import.Consul.ConsulKeys;

namespace OverlayNet.Tools.Import.Consul;

/// <summary>A Consul check in the words of <c>--health</c>.</summary>
/// <param name="Timing">The settings that have a key of their own in a file.</param>
internal sealed partial record ImportedCheck(string Kind, List<(string Key, string Value)> Timing, List<string> Options, string? Id,
    string? Name)
{
    public const string RegisterInstead = "to keep it, make the host a node and run 'consul services register FILE' instead of importing";

    // The first is Consul's default.
    private static readonly TimeSpan DefaultTime = TimeSpan.FromSeconds(10), MinTime = TimeSpan.FromMilliseconds(50),
        MaxTime = TimeSpan.FromHours(1);

    private static readonly string[] Unsupported = ["grpcusetls", "tcpusetls", "body"];

    /// <summary>A service's check can have its timeout.</summary>
    public bool FitsService { get; init; }

    /// <summary>As a service's check.</summary>
    public IEnumerable<Setting?> Settings => [new("health", Kind), .. Timing.Select(one => new Setting($"health-{one.Key}", one.Value)),
        Imported.Several("health-options", Options)];

    /// <summary>As options of a backend.</summary>
    public IEnumerable<string> Words => ExternalCheck.Options([Kind, .. Timing.Select(one => $"{one.Key}={one.Value}"), .. Options], Id,
        Name);

    /// <param name="address">The instance's; null: its backends will be containers.</param>
    /// <returns>Null: it cannot be imported, which has been noted.</returns>
    public static ImportedCheck? Read(MapNode check, string? address, string? port, Imported into)
    {
        var (options, timing) = (new List<string>(), new List<(string, string)>());
        var (kind, host) = KindOf(check, port, options, into);
        var isTtl = kind is null && address is null && Text(check, "ttl") is not null;
        var problem = kind is null && Text(check, "http") is not null ? "its URL is invalid or has credentials"
            : kind is null ? (isTtl ? null : "it needs an agent on the service's host")
            : Unsupported.FirstOrDefault(key => IsSet(Text(check, key))) is { } key ? $"'{key}' is not supported"
            : null;
        if (problem is not null)
        {
            into.Note(check.Place, $"this check is not imported, because {problem}, so the instance gets traffic even if it would fail",
                RegisterInstead);
            return null;
        }
        if (address is not null && host != address)
            into.Note(check.Place, $"this check of {host} will connect to {address} from other hosts",
                $"make sure that the server answers it there, or else, {RegisterInstead}");
        var interval = Duration(check, "interval", MaxTime, into);
        // Only a backend's own check may outlast its interval, and only a server's answer takes that long.
        var waitsForAnswer = (Text(check, "http") ?? Text(check, "grpc")) is not null;
        var timeout = Duration(check, "timeout", address is not null && waitsForAnswer ? MaxTime : interval, into);
        if (!isTtl)
            timing.AddRange(("interval", Format(interval)), ("timeout", Format(timeout)));
        timing.AddRange(("failures", Count(check, "failuresbeforecritical")), ("successes", Count(check, "successbeforepassing")));
        return new(kind ?? $"ttl:{Text(check, "ttl")}", timing, options, Text(check, "checkid") ?? Text(check, "id"), Text(check, "name"))
        {
            FitsService = timeout <= interval,
        };
    }

    private static (string? Kind, string? Host) KindOf(MapNode check, string? port, List<string> options, Imported into)
    {
        if (Url().Match(Text(check, "http") ?? "") is { Success: true, Groups: var url })
        {
            var (scheme, host) = (url[1].Value.ToLowerInvariant(), url[2].Value.Trim('[', ']'));
            options.AddRange(HttpOptions(check, host));
            if (scheme == "https" && !into.IsTrue(Find(check, "tlsskipverify")))
                options.Add("verify=yes");
            var own = url[3].Success ? url[3].Value : scheme == "https" ? "443" : "80";
            return ($"{scheme}:{(own == port ? "" : own)}/{url[4].Value}", host);
        }
        foreach (var kind in (string[])["tcp", "udp", "grpc"])
        {
            if (HostAndPort().Match(Text(check, kind) ?? "") is { Success: true, Groups: var target })
                return ($"{kind}{(target[2].Value == port ? "" : $":{target[2]}")}{target[3]}", target[1].Value.Trim('[', ']'));
        }
        return default;
    }

    private static IEnumerable<string> HttpOptions(MapNode check, string host)
    {
        if (Text(check, "method") is { } method && !method.Equals("GET", StringComparison.OrdinalIgnoreCase))
            yield return $"method={method.ToUpperInvariant()}";
        var isName = !IPAddress.TryParse(host, out _) && !host.Equals("localhost", StringComparison.OrdinalIgnoreCase);
        if ((Text(check, "tlsservername") ?? (isName ? host : null)) is { } name)
            yield return $"host={name}";
        foreach (var (_, key, values) in List(check, "header").OfType<MapNode>().SelectMany(headers => headers.Entries))
        {
            foreach (var value in (values is ListNode list ? list.Items : [values]).OfType<TextNode>())
                yield return key.Equals("Host", StringComparison.OrdinalIgnoreCase) ? $"host={value.Text}" : $"header={key}: {value.Text}";
        }
        // Consul follows redirects, which a backend's check can only accept. 429 is a warning, which still gets traffic.
        yield return Booleans.Parse(Text(check, "disableredirects")) == true ? "status=200-299,429" : "status=200-399,429";
    }

    private static TimeSpan Duration(MapNode check, string key, TimeSpan max, Imported into)
    {
        var given = Durations.ParseGo(Text(check, key) ?? "0");
        var used = TimeSpan.FromTicks(Math.Clamp((given > TimeSpan.Zero ? given.Value : DefaultTime).Ticks, MinTime.Ticks, max.Ticks));
        if (given != TimeSpan.Zero && given != used)
            into.Note(Find(check, key)!.Place, $"the {key} '{Text(check, key)}' is invalid or out of range", $"{Format(used)} is used");
        return used;
    }

    private static bool IsSet(string? value) => value?.ToLowerInvariant() is not (null or "false");

    private static string Format(TimeSpan duration) => Durations.FormatPortable((int)duration.TotalMilliseconds);

    private static string Count(MapNode check, string key) =>
        int.TryParse(Text(check, key), NumberStyles.None, CultureInfo.InvariantCulture, out var count) && count > 0
            ? Output.Text.Number(count)
            : "1";

    [GeneratedRegex(@"^((?i)https?)://(\[[^\]]+\]|[^:/?#@]+)(?::(\d+))?(?:/|$|(?=\?))([^#]*)")]
    private static partial Regex Url();

    [GeneratedRegex(@"^([^/]*):(\d+)(/.*)?$")]
    private static partial Regex HostAndPort();
}
