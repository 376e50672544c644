using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Netavark;

/// <summary>Translates between netavark's plugin API 1.0.0 (podman 5) and the daemon's attachment service.</summary>
internal static class NetavarkPlugin
{
    public const string ApiVersion = "1.0.0";
    private const string NetworkOption = "network", ServiceOption = "service";
    private const string ContainerLabel = "overlaynet.netavark.container";
    private const string PodmanAddresses = "/run/containers/networks/ipam.db";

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
        RefuseUnknown(podman["options"], NetworkOption, ServiceOption);
        var subnets = (podman["subnets"] as JsonArray ?? []).ToLookup(entry => Text(entry, "subnet")?.Contains(':') == true);
        foreach (var (flag, value) in new[] { ("route", podman["routes"]), ("dns", podman["network_dns_servers"]) }
            .Concat(subnets.SelectMany(family => family).Select(entry => ("ip-range", entry?["lease_range"]))))
        {
            if (value is not (null or JsonArray { Count: 0 }))
                throw new CommandFailure(ExitCodes.BadInput, $"{flag} '{value.ToJsonString()}': the driver does not have this option",
                    $"omit --{flag}");
        }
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

    public static DetachRequest Detach(JsonObject call, string netns) =>
        new() { Network = NetworkOf(Section(call, "network")), Netns = netns };

    /// <param name="addressDatabase">podman's database of the addresses that it has assigned on its own networks.</param>
    public static AttachRequest Attach(JsonObject call, string netns, string addressDatabase = PodmanAddresses)
    {
        var (network, options) = (Section(call, "network"), Section(call, "network_options"));
        RefuseUnknown(options["options"]);
        var addresses = Strings(options["static_ips"]);
        var containerId = Text(call, "container_id") ?? throw new CommandFailure(ExitCodes.BadInput,
            "container_id is missing from the netavark request");
        // netavark passes the ports to every network of the container, in any order, and does not name the others. podman assigns the
        // addresses of its bridge networks before that, and stores them under the container's id (containers/common, netavark/ipam.go).
        var port = call["port_mappings"] is JsonArray and [{ } mapping, ..] && !(File.Exists(addressDatabase)
            && File.ReadAllBytes(addressDatabase).AsSpan().IndexOf(Encoding.ASCII.GetBytes(containerId)) >= 0)
            ? $"{mapping["host_port"]}:{mapping["container_port"]}"
            : null;
        return new AttachRequest
        {
            Network = NetworkOf(network),
            Service = Option(network, ServiceOption),
            Netns = netns,
            Ip = Join(addresses.Where(address => !address.Contains(':'))),
            Ip6 = Join(addresses.Where(address => address.Contains(':'))),
            Mac = Text(options, "static_mac"),
            Interface = Text(options, "interface_name"),
            Labels = new Dictionary<string, string> { [ContainerLabel] = containerId },
            Container = new RuntimeContainer("netavark", Text(network, "name") ?? "", containerId, Text(call, "container_name"),
                Strings(options["aliases"]), port),
        };
    }

    /// <summary>What podman shows of the attachment and writes into resolv.conf.</summary>
    public static JsonObject Status(AttachResponse attached) => new()
    {
        ["dns_search_domains"] = new JsonArray($"{attached.Network.Name}.{attached.ClusterDomain}"),
        ["dns_server_ips"] = new JsonArray([.. attached.Dns.Select(address => (JsonNode)JsonValue.Create(address.ToString())!)]),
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
                $"omit it; the options of 'podman network create' are {NetworkOption} and {ServiceOption}");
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

    private static List<string> Strings(JsonNode? list) =>
        list is JsonArray array ? [.. array.Select(entry => (string?)entry).OfType<string>()] : [];
}
