using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Consul;

/// <summary>Consul's service definitions: instances of one name become the backends of one service.</summary>
/// <param name="network">The services' network; null: one is made.</param>
/// <param name="address">Of the host whose agent has the files, for services that name none; null: not known.</param>
internal sealed partial class ConsulImport(Imported into, string? network, string? address)
{
    private const string OwnNetwork = "lan";
    private readonly Dictionary<string, Merged> _services = new(StringComparer.Ordinal);

    private sealed class Merged
    {
        public List<string> Backends { get; } = [];
        public List<string> Ports { get; } = [];
        public Dictionary<string, string> Labels { get; } = [];
        public List<Setting?>? Health { get; set; }
    }

    /// <summary>Of an agent's configuration, <c>service</c> and <c>services</c>; or a definition as the API takes it.</summary>
    public void Read(MapNode file)
    {
        var isDefinition = Find(file, "name") is TextNode && Find(file, "service") is null && Find(file, "services") is null;
        if (isDefinition)
            Service(file, null);
        foreach (var entry in isDefinition ? [] : file.Entries)
        {
            if (Bare(entry.Key) is not ("service" or "services"))
                continue;
            foreach (var item in entry.Value is ListNode list ? list.Items : [entry.Value])
            {
                // service "web" { port = 80 }
                if (item is MapNode { Entries: [{ Value: MapNode labelled } label] } && Find((MapNode)item, "name") is null)
                    Service(labelled, label.Key);
                else if (item is MapNode service)
                    Service(service, null);
            }
        }
    }

    public void Finish()
    {
        if (_services.Count > 0 && network is null)
            into.Add("networks", OwnNetwork,
                [_services.Values.Any(service => service.Backends.Exists(backend => backend[0] == '['))
                    ? new Setting("subnet6", "fd6c:616e::/64")
                    : null]);
        foreach (var (name, service) in _services)
        {
            into.Add("services", into.Name("services", name, underscores: true),
            [
                new("network", network ?? OwnNetwork),
                // The backends say it themselves where they all listen at one.
                Imported.Several("ports", service.Backends.Count > 0 ? service.Ports.Take(1) : service.Ports),
                Imported.Several("backends", service.Backends),
                .. service.Health ?? [],
                Imported.Named("labels", service.Labels),
            ]);
        }
    }

    private void Service(MapNode definition, string? label)
    {
        if ((Text(definition, "name") ?? label ?? Text(definition, "id")) is not { } name)
        {
            into.Note(definition.Place, "this service has no name", "add a name, and import again");
            return;
        }
        if (Text(definition, "kind") is { Length: > 0 } kind)
        {
            into.Note(definition.Place, $"'{name}' is a {kind}, which is part of Consul's service mesh and is not imported",
                "clients connect directly to backends, without a proxy");
            return;
        }
        var service = _services.TryGetValue(name, out var known) ? known : _services[name] = new Merged();
        var port = Text(definition, "port") is { } given and not "0" ? given : null;
        if (port is not null && !service.Ports.Contains(port))
            service.Ports.Add(port);
        var host = Text(definition, "address") is { Length: > 0 } own ? own : address;
        if (host is null)
            into.Note(definition.Place, $"'{name}' uses its Consul agent's address, which is not in the file",
                $"pass --address ADDRESS, or attach the service's containers with 'overlaynet attach --service {name}'");
        else
            service.Backends.Add(
                $"{(host.Contains(':', StringComparison.Ordinal) ? $"[{host}]" : host)}{(port is null ? "" : $":{port}")}{Weight(definition)}");
        foreach (var tag in List(definition, "tags").OfType<TextNode>())
            service.Labels[tag.Text.Split('=', 2)[0]] = tag.Text.Split('=', 2) is [_, var value] ? value : "";
        foreach (var entry in (Find(definition, "meta") as MapNode)?.Entries ?? [])
            service.Labels[entry.Key] = (entry.Value as TextNode)?.Text ?? "";
        foreach (var (key, instead) in new[]
                 {
                     ("connect", "clients connect directly to backends, without a sidecar"), ("proxy",
                         "clients connect directly to backends, without a sidecar"), ("taggedaddresses",
                             "a service has one address per IP family"),
                     ("token", "OverlayNet has no ACL tokens; the daemon socket's permissions control who can make changes"), ("ports",
                         "create a service for each named port"),
                 })
        {
            if (Find(definition, key) is { } value)
                into.Note(value.Place, $"setting '{key}' of service '{name}' is not imported", instead);
        }
        var checks = List(definition, "checks").Concat(List(definition, "check")).OfType<MapNode>().ToList();
        foreach (var check in checks.Skip(1))
            into.Note(check.Place, $"'{name}' has several health checks, but a service can have only one", "the first check is used");
        if (checks.Count > 0)
            service.Health ??= Check(checks[0], port, host is not null);
    }

    private static string Weight(MapNode definition) =>
        Find(definition, "weights") is MapNode weights && Text(weights, "passing") is { } weight and not "1" ? $",weight={weight}" : "";

    private List<Setting?> Check(MapNode check, string? port, bool isExternal)
    {
        var options = new List<string>();
        if (Kind(check, port, isExternal, options) is not { } kind)
            return [];
        int? Count(string key) =>
            int.TryParse(Text(check, key), NumberStyles.None, CultureInfo.InvariantCulture, out var count) ? count : null;
        return
        [
            new("health", kind),
            kind.StartsWith("ttl", StringComparison.Ordinal) ? null : new Setting("health-interval", Text(check, "interval") ?? "10s"),
            Imported.One("health-timeout", Text(check, "timeout")),
            // Consul's: the first failure counts, and so does the first success.
            new("health-failures", Output.Text.Number((Count("failuresbeforecritical") ?? 0) + 1)),
            new("health-successes", Output.Text.Number((Count("successbeforepassing") ?? 0) + 1)),
            Imported.Several("health-options", options),
        ];
    }

    private string? Kind(MapNode check, string? port, bool isExternal, List<string> options)
    {
        if (Text(check, "http") is { } http && Url().Match(http) is { Success: true } url)
        {
            if (Text(check, "method") is { } method && !method.Equals("GET", StringComparison.OrdinalIgnoreCase))
                options.Add($"method={method.ToUpperInvariant()}");
            foreach (var header in (Find(check, "header") as MapNode)?.Entries ?? [])
                options.AddRange((header.Value is ListNode list ? list.Items : [header.Value]).OfType<TextNode>()
                    .Select(value => $"header={header.Key}: {value.Text}"));
            options.Add("status=200-299");
            var isSecure = url.Groups[1].Value == "https";
            if (isSecure && !into.IsTrue(Find(check, "tlsskipverify")))
                options.Add("verify=yes");
            if (!IPAddress.TryParse(url.Groups[2].Value.Trim('[', ']'), out _) && url.Groups[2].Value != "localhost")
                options.Add($"host={url.Groups[2].Value}");
            var own = url.Groups[3].Success ? url.Groups[3].Value : isSecure ? "443" : "80";
            return $"{url.Groups[1].Value}:{(own == port ? "" : own)}{(url.Groups[4].Value is { Length: > 0 } path ? path : "/")}";
        }
        if (Text(check, "tcp") is { } tcp)
            return Port("tcp", tcp, port);
        if (Text(check, "udp") is { } udp)
            return Port("udp", udp, port);
        if (Text(check, "grpc") is { } grpc)
            return $"{Port("grpc", grpc.Split('/')[0], port)}{(grpc.Contains('/', StringComparison.Ordinal) ? grpc[grpc.IndexOf('/', StringComparison.Ordinal)..] : "")}";
        if (Text(check, "ttl") is { } ttl && !isExternal)
            return $"ttl:{ttl}";
        into.Note(check.Place, Text(check, "ttl") is not null
            ? "ttl checks are not supported for external backends (backends specified by IP address)"
            : $"this check ({string.Join(", ", check.Entries.Select(entry => entry.Key).Take(3))}) runs on the Consul agent's host and " +
                "is not imported",
            "add a network check, such as 'health: tcp' or 'health: http:/ready'");
        return null;
    }

    private static string Port(string kind, string target, string? port) =>
        target[(target.LastIndexOf(':') + 1)..] is var own && own != port && own.All(char.IsAsciiDigit) && own.Length > 0
            ? $"{kind}:{own}"
            : kind;

    /// <summary>Consul takes <c>TLSSkipVerify</c> and <c>tls_skip_verify</c>.</summary>
    private static FileNode? Find(MapNode map, string key) =>
        map.Entries.LastOrDefault(entry => Bare(entry.Key) == key)?.Value is { } value and not TextNode { IsNothing: true } ? value : null;

    private static string? Text(MapNode map, string key) => (Find(map, key) as TextNode)?.Text;

    // In HCL a block may be repeated in the place of a list.
    private static IEnumerable<FileNode> List(MapNode map, string key) =>
        map.Entries.Where(entry => Bare(entry.Key) == key).SelectMany(entry => entry.Value is ListNode list ? list.Items : [entry.Value]);

    private static string Bare(string key) => key.Replace("_", "", StringComparison.Ordinal).ToLowerInvariant();

    [GeneratedRegex(@"^(https?)://(\[[^\]]+\]|[^:/?#]+)(?::(\d+))?(.*)$")]
    private static partial Regex Url();
}
