using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Bundle;

/// <summary>
/// The registry without credentials. A text stays only if its field is listed here, so a new field is redacted until somebody lists it.
/// </summary>
internal sealed class RedactedSnapshot
{
    // These mean the same in every type.
    private static readonly string[] Identifiers = ["id", "name", "nodeId", "networkId", "serviceId", "endpointId", "node", "aliases"];

    private static readonly Dictionary<Type, string[]> Harmless = new()
    {
        [typeof(RegistrySnapshot)] = ["clusterId", "clusterDomain", "history"],
        [typeof(Node)] = ["dc", "hostNetworks", "store", "features", "version", "retiredKey"],
        [typeof(NodeSession)] = ["place"],
        [typeof(TunnelKey)] = ["publicKey"],
        [typeof(VrrpSource)] = ["interface"],
        [typeof(VipMemberReport)] = ["vipId", "takeoverFailure"],
        [typeof(Network)] = ["gatewayMac"],
        [typeof(Service)] = ["scheduler"],
        [typeof(ServicePeering)] = ["exportedTo"],
        [typeof(RemoteService)] = ["peer", "export"],
        [typeof(InheritedSettings)] = ["ports", "scheduler"],
        [typeof(ExternalBackend)] = ["host"],
        [typeof(Endpoint)] = ["mac", "netns", "netnsIdentity", "restartName", "interface"],
        [typeof(HealthCheck)] = ["method", "host", "status", "grpcService"],
        [typeof(HealthRecord)] = ["reason", "check", "lastBackend"],
        [typeof(FloatingVip)] = ["addresses", "excluded", "routes", "rules", "interface", "nodeInterfaces", "syncGroup", "scriptUser"],
        [typeof(VipTrack)] = ["user"],
        [typeof(VipNotifyScript)] = ["user"],
        [typeof(EgressRule)] = ["from", "to"],
        [typeof(VipHolder)] = ["set"],
        [typeof(Peer)] = ["allow", "addresses"],
        [typeof(PeerSilence)] = ["reason"],
        [typeof(PeerSite)] = ["authorities", "managers", "dc"],
        [typeof(PeerUsage)] = ["behind"],
        [typeof(PeerExport)] = ["ports", "scheduler"],
        [typeof(Registration)] = ["address"],
        [typeof(TaggedAddress)] = ["tag", "address"],
        [typeof(RegisteredCheck)] = ["type", "status"],
    };

    // Command lines: the program stays, and its arguments go.
    private static readonly Dictionary<Type, string[]> Commands = new()
    {
        [typeof(FloatingVip)] = ["notify", "notifyStates", "onTakeover"],
        [typeof(VipTrack)] = ["target"],
        [typeof(VipNotifyScript)] = ["command"],
    };

    private readonly HashSet<string> _credentials = [];

    public RedactedSnapshot(RegistrySnapshot snapshot)
    {
        var type = OverlayNetJson.Default.RegistrySnapshot;
        Json = Redact(JsonSerializer.SerializeToNode(snapshot, type), type, type.Type, "")!.ToJsonString();
    }

    public string Json { get; }

    /// <summary>What was removed from health checks and command lines.</summary>
    public IReadOnlyCollection<string> Credentials => _credentials;

    /// <param name="type">Of <paramref name="node"/>; null: only a newer release knows the field.</param>
    /// <param name="owner">The type that declares <paramref name="field"/>.</param>
    private JsonNode? Redact(JsonNode? node, JsonTypeInfo? type, Type owner, string field) => (node, type) switch
    {
        (null, _) => null,
        (_, null) => Redaction.Removed,
        (JsonArray list, _) => new JsonArray([.. list.Select(item => Redact(item, InfoOf(type.ElementType), owner, field))]),
        (JsonObject map, { Kind: JsonTypeInfoKind.Dictionary }) => Map(map, (key, value) =>
            field == "labels" && IsOwnLabel(key) ? value?.DeepClone() : Redact(value, InfoOf(type.ElementType), owner, field)),
        (JsonObject fields, _) => Map(fields, (name, value) => Redact(value,
            InfoOf(type.Properties.FirstOrDefault(known => known.Name == name && !known.IsExtensionData)?.PropertyType), type.Type, name)),
        _ when type.Type == typeof(string) => Redact((string)node!, owner, field),
        _ => node.DeepClone(),
    };

    private string Redact(string text, Type owner, string field)
    {
        if (text.Length == 0 || Identifiers.Contains(field) || Harmless.GetValueOrDefault(owner, []).Contains(field))
            return text;
        if (!Commands.GetValueOrDefault(owner, []).Contains(field))
        {
            if (owner == typeof(HealthCheck))
                _credentials.Add(text);
            return Redaction.Removed;
        }
        // An assignment before the program, as in a shell: TOKEN=secret /bin/check.
        if (text.TrimStart().Split(' ')[0].Contains('=', StringComparison.Ordinal))
        {
            _credentials.UnionWith([text, text.TrimStart().Split(' ')[0]]);
            return Redaction.Removed;
        }
        if (text.Split((char[]?)null, 2, StringSplitOptions.RemoveEmptyEntries) is not [var program, var arguments])
            return text;
        _credentials.Add(arguments);
        return $"{program} {Redaction.Removed}";
    }

    private static bool IsOwnLabel(string key) =>
        key.StartsWith("overlaynet.", StringComparison.Ordinal) && !key.Contains("health", StringComparison.Ordinal);

    private static JsonTypeInfo? InfoOf(Type? type) =>
        type is null ? null : OverlayNetJson.Default.GetTypeInfo(Nullable.GetUnderlyingType(type) ?? type);

    private static JsonObject Map(JsonObject source, Func<string, JsonNode?, JsonNode?> change) =>
        new(source.Select(entry => KeyValuePair.Create(entry.Key, change(entry.Key, entry.Value))));
}
