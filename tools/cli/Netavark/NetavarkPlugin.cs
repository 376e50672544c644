using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Netavark;

/// <summary>Translates between netavark's plugin API 1.0.0 (podman 5 and later) and the daemon's attachment service.</summary>
internal static class NetavarkPlugin
{
    public const string ApiVersion = "1.0.0";
    private const string NetworkOption = "network", ServiceOption = "service", DnsOption = "dns";

    /// <exception cref="CommandFailure">It is no JSON object.</exception>
    public static JsonObject Parse(string input)
    {
        try
        {
            return JsonNode.Parse(input) as JsonObject
                ?? throw new CommandFailure(ExitCodes.BadInput, "standard input is not a JSON object");
        }
        catch (JsonException e)
        {
            throw new CommandFailure(ExitCodes.BadInput, $"standard input is not JSON: {e.Reason()}");
        }
    }

    /// <summary>The overlay network that a podman network stands for: its option, else its name.</summary>
    public static string NetworkOf(JsonObject network) =>
        Option(network, NetworkOption) ?? Text(network, "name")
            ?? throw new CommandFailure(ExitCodes.BadInput, "the network in the netavark request has no name");

    /// <summary>What the options of <c>podman network create</c> require of the overlay network.</summary>
    /// <exception cref="CommandFailure">An option has no counterpart.</exception>
    public static NetworkCreateRequest Requirements(JsonObject podman)
    {
        RefuseUnknown(podman["options"], NetworkOption, ServiceOption, DnsOption);
        _ = UsesDns(podman);
        foreach (var (flag, value, reason) in Unsupported(podman))
            throw new CommandFailure(ExitCodes.BadInput, $"{flag} '{value}': {reason}", $"omit --{flag}");
        var subnets = (podman["subnets"] as JsonArray ?? []).ToLookup(entry => Text(entry, "subnet")?.Contains(':') == true);
        return new NetworkCreateRequest
        {
            Name = NetworkOf(podman),
            Subnet = Join(subnets[false].Select(entry => Text(entry, "subnet"))),
            Subnet6 = Join(subnets[true].Select(entry => Text(entry, "subnet")))
                ?? ((bool?)podman["ipv6_enabled"] == true ? NetworkMatch.AnySubnet : null),
            Gateway = Join(subnets[false].Select(entry => Text(entry, "gateway"))),
            Gateway6 = Join(subnets[true].Select(entry => Text(entry, "gateway"))),
            Internal = (bool?)podman["internal"],
        };
    }

    /// <summary>
    /// What a container's start must say instead of refusing: the network has an option from an earlier release or from
    /// <c>podman network update</c>, or its ports depend on the container's other networks, which netavark does not name.
    /// </summary>
    public static IEnumerable<string> Warnings(JsonObject call, Network overlay)
    {
        foreach (var (flag, value, reason) in Unsupported(Section(call, "network")))
            yield return $"the podman network's {flag} '{value}' has no effect: {reason}";
        if (overlay.Internal && Ports(call).Any())
            yield return HostPorts.InternalWarning(overlay);
    }

    /// <summary>
    /// The warning of <c>podman network create --disable-dns</c>. It cannot be refused, because podman's Docker API also clears
    /// <c>dns_enabled</c> for every plugin's network.
    /// </summary>
    public static string? DnsWarning(JsonObject podman) => (bool?)podman["dns_enabled"] == false && Option(podman, DnsOption) is null
        ? $"containers use the overlay network's DNS server even with --disable-dns; to turn that off, use -o {DnsOption}=false"
        : null;

    /// <summary>Whether containers get the overlay network's DNS server. podman applies a container's --dns only if they do not.</summary>
    public static bool UsesDns(JsonObject network) => Option(network, DnsOption) is not { } text || (Booleans.Parse(text)
        ?? throw new CommandFailure(ExitCodes.BadInput, $"option '{DnsOption}={text}' is neither true nor false",
            $"write {DnsOption}=false"));

    /// <summary>The flags of <c>podman network create</c> in a network that have no counterpart.</summary>
    private static IEnumerable<(string Flag, string Value, string Reason)> Unsupported(JsonObject network)
    {
        const string addresses = "the cluster assigns the addresses";
        (string Flag, JsonNode? Value, string Reason)[] fields =
        [
            ("route", network["routes"], "the driver does not add static routes"),
            ("dns", network["network_dns_servers"], "OverlayNet's DNS server forwards to the servers in the setting dns.upstreams"),
            ("interface-name", network["network_interface"], "an overlay network has no bridge or parent interface on the host"),
            .. (network["subnets"] as JsonArray ?? []).Select(entry => ("ip-range", entry?["lease_range"], addresses)),
            .. (network["ipam_options"] as JsonObject ?? []).Where(option => (option.Key, $"{option.Value}") is not ("driver", "none"))
                .Select(option => (option.Key == "driver" ? "ipam-driver" : "ipam-opt", option.Value, addresses)),
        ];
        return fields.Select(field => (field.Flag, Value: field.Value is JsonValue ? $"{field.Value}" : field.Value?.ToJsonString() ?? "",
            field.Reason)).Where(field => field.Value is not ("" or "[]"));
    }

    /// <summary>The podman network, completed with the overlay network's settings. podman assigns no addresses itself.</summary>
    public static JsonObject Create(JsonObject podman, Network overlay)
    {
        var result = (JsonObject)podman.DeepClone();
        result["subnets"] = Subnets("subnet", overlay, overlay.Subnet4?.BaseAddress, overlay.Subnet6?.BaseAddress);
        result["internal"] = overlay.Internal;
        result["ipv6_enabled"] = overlay.Subnet6 is not null;
        // Names are the overlay's own resolver's.
        result["dns_enabled"] = false;
        // Addresses come from the cluster's registry.
        result["ipam_options"] = new JsonObject { ["driver"] = "none" };
        return result;
    }

    /// <summary>What must still hold at each start: the overlay network may have been replaced by one that leads outside.</summary>
    public static NetworkCreateRequest? Isolation(JsonObject call) => Section(call, "network") is var network
        && (bool?)network["internal"] == true ? new NetworkCreateRequest { Name = NetworkOf(network), Internal = true } : null;

    public static DetachRequest Detach(JsonObject call, string netns) =>
        new() { Network = NetworkOf(Section(call, "network")), Netns = netns };

    public static AttachRequest Attach(JsonObject call, string netns)
    {
        var (network, options) = (Section(call, "network"), Section(call, "network_options"));
        RefuseUnknown(options["options"]);
        var addresses = Strings(options["static_ips"]);
        var containerId = Text(call, "container_id") ?? throw new CommandFailure(ExitCodes.BadInput,
            "container_id is missing from the netavark request");
        var labels = new Dictionary<string, string> { [PluginLabels.NetavarkContainer] = containerId };
        if (!UsesDns(network))
            labels[PluginLabels.NoDns] = "true";
        return new AttachRequest
        {
            Network = NetworkOf(network),
            Service = Option(network, ServiceOption),
            Netns = netns,
            Ip = Join(addresses.Where(address => !address.Contains(':'))),
            Ip6 = Join(addresses.Where(address => address.Contains(':'))),
            Mac = Text(options, "static_mac"),
            Interface = Text(options, "interface_name"),
            Labels = HostPorts.AddTo(labels, Ports(call)),
            Container = new RuntimeContainer("netavark", Text(network, "name") ?? "", containerId, Text(call, "container_name"),
                Strings(options["aliases"])),
        };
    }

    /// <summary>A mapping may name several protocols, and a range of 0 is one port.</summary>
    private static IEnumerable<HostPorts> Ports(JsonObject call) =>
        from mapping in call["port_mappings"] as JsonArray ?? []
        from protocol in (Text(mapping, "protocol") ?? "").Split(',')
        select HostPorts.Create(Text(mapping, "host_ip"), protocol, Number(mapping, "host_port"), Number(mapping, "container_port"),
                Math.Max(Number(mapping, "range"), 1), out var problem)
            ?? throw new CommandFailure(ExitCodes.BadInput, $"publish '{mapping?.ToJsonString()}': {problem}", "correct or omit this -p");

    /// <summary>What podman shows of the attachment and writes into resolv.conf.</summary>
    public static JsonObject Status(AttachResponse attached, bool usesDns = true) => new()
    {
        // podman joins the lists of a container's networks in random order, and does not set ndots:0.
        ["dns_search_domains"] = usesDns
            ? new JsonArray($"{ClusterLabels.AllNetworks}.{attached.ClusterDomain}", $"{attached.Network.Name}.{attached.ClusterDomain}")
            : [],
        ["dns_server_ips"] = usesDns ? new JsonArray([.. attached.Dns.Select(address => (JsonNode)JsonValue.Create($"{address}")!)]) : [],
        ["interfaces"] = new JsonObject
        {
            [attached.Endpoint.Interface] = new JsonObject
            {
                ["mac_address"] = attached.Endpoint.Mac,
                ["subnets"] = Subnets("ipnet", attached.Network, attached.Endpoint.Address4, attached.Endpoint.Address6),
            },
        },
    };

    /// <summary>For each IP family of the network: the address with the subnet's prefix length, and the gateway.</summary>
    private static JsonArray Subnets(string key, Network network, IPAddress? address4, IPAddress? address6)
    {
        JsonNode?[] families = [Family(address4, network.Subnet4, network.Gateway4), Family(address6, network.Subnet6, network.Gateway6)];
        return new JsonArray([.. families.OfType<JsonNode>()]);

        JsonObject? Family(IPAddress? address, IPNetwork? subnet, IPAddress? gateway) =>
            address is null ? null : new() { [key] = $"{address}/{subnet?.PrefixLength}", ["gateway"] = gateway?.ToString() };
    }

    private static void RefuseUnknown(JsonNode? options, params string[] known)
    {
        if ((options as JsonObject)?.FirstOrDefault(option => !known.Contains(option.Key)) is { Key: { } name, Value: var value })
            throw new CommandFailure(ExitCodes.BadInput, $"option '{name}={value}' is unknown",
                $"omit it; the options of 'podman network create' are {NetworkOption}, {ServiceOption} and {DnsOption}");
    }

    /// <summary>Several values stay together, so that the daemon refuses them.</summary>
    private static string? Join(IEnumerable<string?> values) =>
        string.Join(',', values.OfType<string>().Distinct()) is { Length: > 0 } text ? text : null;

    private static JsonObject Section(JsonObject parent, string name) =>
        parent[name] as JsonObject ?? throw new CommandFailure(ExitCodes.BadInput, $"{name} is missing from the netavark request");

    private static string? Option(JsonObject network, string name) => network["options"] is JsonObject options ? Text(options, name) : null;

    private static string? Text(JsonNode? parent, string name) =>
        parent is JsonObject section && section[name] is JsonValue value && value.TryGetValue<string>(out var text) && text.Length > 0
            ? text
            : null;

    private static int Number(JsonNode? parent, string name) =>
        parent is JsonObject section && section[name] is JsonValue value && value.TryGetValue<int>(out var number) ? number : 0;

    private static List<string> Strings(JsonNode? list) =>
        list is JsonArray array ? [.. array.Select(entry => (string?)entry).OfType<string>()] : [];
}
