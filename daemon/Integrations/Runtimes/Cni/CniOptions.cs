using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Runtimes.Cni;

/// <summary>
/// The parts of a CNI configuration that only ADD reads. The other commands do not check them, so a container can always be removed.
/// </summary>
public static class CniOptions
{
    private static readonly string[] Capabilities = ["aliases", "ips", "mac", "portMappings"];
    private static readonly string[] Variables = ["OVERLAYNET_NAME", "OVERLAYNET_SERVICE"];

    private static readonly string[] Keys =
    [
        "network", "service", "aliases", "weight", "encrypted", "internal", "mtu", "socket",
        // Of the specification.
        "cniVersion", "cniVersions", "name", "type", "capabilities", "runtimeConfig", "args", "prevResult", "ipam", "ipMasq", "dns",
        "disableCheck", "disableGC", "loadOnlyInlinedPlugins",
    ];

    /// <summary>Refuses misspelt keys, and capabilities and variables that would have no effect.</summary>
    /// <exception cref="CniException">Code 2.</exception>
    public static void RefuseUnsupported(JsonElement config, string? arguments)
    {
        foreach (var key in Unknown(config))
        {
            if (NearestWord.Of(key.Name, Keys) is { } near)
                throw Unsupported(key.Name, key.Value, "this plugin has no such key", $"did you mean \"{near}\"?");
        }
        foreach (var section in (string[])["capabilities", "runtimeConfig"])
        {
            foreach (var key in Given(CniConfig.Section(config, section))
                .Where(key => key.Value.ValueKind != JsonValueKind.False && !Capabilities.Contains(key.Name)))
                throw Unsupported($"{section}.{key.Name}", key.Value, "this plugin does not have the capability",
                    $"remove it from \"capabilities\"; the plugin supports {string.Join(", ", Capabilities)}");
        }
        if (CniConfig.Section(config, "dns") is var dns && Given(dns).Any())
            throw Unsupported("dns", dns, "containers use the overlay network's DNS server", "remove the key");
        if (CniConfig.Section(config, "ipMasq") is { ValueKind: JsonValueKind.False } masquerade)
            throw Unsupported("ipMasq", masquerade, "traffic that leaves an overlay network is always masqueraded",
                "remove the key; to block that traffic, use an internal network");
        foreach (var (name, value) in CniArguments.Parse(arguments)
            .Where(entry => entry.Key.StartsWith("OVERLAYNET_", StringComparison.Ordinal) && !Variables.Contains(entry.Key)))
            throw new CniException(CniErrorCode.UnsupportedField, $"CNI_ARGS '{name}={value}': this plugin has no such variable",
                $"use {string.Join(" or ", Variables)}");
    }

    /// <summary>Keys that are meant for something else, such as those that Multus adds. Released configurations may have them.</summary>
    public static IEnumerable<JsonProperty> Unknown(JsonElement config) =>
        Given(config).Where(key => !Keys.Contains(key.Name) && !key.Name.StartsWith("cni.dev/", StringComparison.Ordinal));

    /// <summary>What the configuration requires of the overlay network; null: nothing.</summary>
    /// <exception cref="CniException">Code 7.</exception>
    public static NetworkCreateRequest? Requirements(JsonElement json, CniConfig config)
    {
        var isInternal = CniConfig.Section(json, "internal") switch
        {
            { ValueKind: JsonValueKind.Undefined or JsonValueKind.Null or JsonValueKind.False } => false,
            { ValueKind: JsonValueKind.True } => true,
            var value => throw CniConfig.Invalid("internal", value.GetRawText(), "the value is not a boolean", "write \"internal\": true"),
        };
        var mtu = CniConfig.Number(json, "mtu");
        return config.Encrypted || isInternal || mtu is not null
            ? new NetworkCreateRequest { Name = config.Network, Encrypted = config.Encrypted, Internal = isInternal, Mtu = mtu ?? 0 }
            : null;
    }

    /// <summary>Reads <c>runtimeConfig.portMappings</c>.</summary>
    /// <exception cref="CniException">Code 7.</exception>
    public static IReadOnlyList<HostPorts> Ports(JsonElement config) =>
        CniConfig.Section(CniConfig.Section(config, "runtimeConfig"), "portMappings") switch
        {
            { ValueKind: JsonValueKind.Undefined or JsonValueKind.Null } => [],
            { ValueKind: JsonValueKind.Array } list => [.. list.EnumerateArray().Select(Port)],
            var value => throw InvalidPort(value, "the value is not a list"),
        };

    private static HostPorts Port(JsonElement mapping)
    {
        return HostPorts.Create(Field("hostIP").ToString(), Field("protocol").ToString(), Number("hostPort"), Number("containerPort"), 1,
            out var problem) ?? throw InvalidPort(mapping, problem);

        // Go reads JSON keys in any case, and containerd writes HostPort.
        JsonElement Field(string name) =>
            Given(mapping).FirstOrDefault(key => key.Name.Equals(name, StringComparison.OrdinalIgnoreCase)).Value;

        int Number(string name) =>
            Field(name) is { ValueKind: JsonValueKind.Number } value && value.TryGetInt32(out var number) ? number : 0;
    }

    private static IEnumerable<JsonProperty> Given(JsonElement section) => section.ValueKind == JsonValueKind.Object
        ? section.EnumerateObject().Where(key => key.Value.ValueKind != JsonValueKind.Null)
        : [];

    private static CniException InvalidPort(JsonElement value, string problem) => CniConfig.Invalid("runtimeConfig.portMappings",
        value.GetRawText(), problem, "write [{\"hostPort\": 8080, \"containerPort\": 80, \"protocol\": \"tcp\"}]");

    private static CniException Unsupported(string field, JsonElement value, string problem, string remedy) =>
        new(CniErrorCode.UnsupportedField, $"{field} '{value.GetRawText()}': {problem}", remedy);
}
