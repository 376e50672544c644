using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Daemon.Consul.ConsulBody;

namespace OverlayNet.Daemon.Consul;

/// <summary>Reads the body of <c>/v1/agent/service/register</c>. Pure.</summary>
internal static class ServiceRequest
{
    private const int MaxMetaKey = 128;
    private static readonly string[] Mesh = ["Kind", "Proxy", "Connect"], Unsupported = ["SocketPath", "Locality", "Ports"];

    private static readonly string[] Known = ["ID", "Name", "Address", "Port", "Tags", "Meta", "TaggedAddresses", "Weights",
        "EnableTagOverride", "Check", "Checks", "Token", "Namespace", "Partition"];

    /// <param name="caller">A container that gives no address registers itself.</param>
    public static Registration Read(JsonObject body, Snapshot snapshot, string nodeId, IPAddress? caller)
    {
        var name = Identifier(body, "Name") ?? throw Bad("Missing service name");
        var id = Identifier(body, "ID") ?? name;
        // An empty object asks for a sidecar with default settings.
        var hasSidecar = body["Connect"] is JsonObject connect && WithPlainNames(connect)["SidecarService"] is not null;
        if ((hasSidecar ? "Connect" : Mesh.FirstOrDefault(field => IsSet(body[field]))) is { } mesh)
            throw Bad($"{mesh}: this field is not supported by OverlayNet, which has no service mesh (Connect); omit it");
        RefuseOthers(body, "", Unsupported);
        var address = Text(body, "Address") ?? "";
        var ip = address.Length == 0 ? caller : ParseAddress(address);
        var named = ip is null && address.Length > 0 ? ContainerNamed(snapshot, nodeId, address, name, caller) : null;
        var container = ContainerAt(snapshot, nodeId, ip ??= named);
        if (container is null)
            RefuseUnknown(body, "", Known);
        var weights = WithPlainNames(Fields(body, "Weights"));
        if (container is null && weights.Count > 0 && Number(weights, "Passing") is null or 0)
            throw Bad("Weights.Passing: the weight must be greater than 0; to take an instance out of service, use maintenance mode");
        return new Registration
        {
            Id = Registration.IdOf(nodeId, id),
            NodeId = nodeId,
            ServiceId = id,
            Name = name,
            Address = container is null ? address : ip!.ToString(),
            Port = (int)(Number(body, "Port") ?? 0),
            EndpointId = container?.Id,
            Tags = Texts(body, "Tags"),
            Meta = Fields(body, "Meta").ToDictionary(field => MetaKey(field.Key), field => field.Value?.ToString() ?? ""),
            TaggedAddresses = [.. TaggedAddresses(Fields(body, "TaggedAddresses"))],
            Weight = (int?)Number(weights, "Passing"),
            WarningWeight = (int?)Number(weights, "Warning") ?? (weights.Count > 0 ? 0 : 1),
            EnableTagOverride = Flag(body, "EnableTagOverride"),
        };
    }

    /// <summary>Each with the ID and the name that it has unless it gives its own.</summary>
    public static IEnumerable<(JsonObject Body, string Id, string Name)> Checks(JsonObject body, Registration service)
    {
        var listed = body["Checks"] is null ? [] : body["Checks"] as JsonArray ?? throw Bad("Checks: the value is not a list of checks");
        var checks = listed.Prepend(body["Check"]).Where(IsSet)
            .Select(check => WithPlainNames(check as JsonObject ?? throw Bad($"Check: {check!.ToJsonString()} is not an object"))).ToList();
        Limits.Check("Checks", checks.Count, Limits.ChecksPerRegistration, "checks");
        return checks.Select((check, i) =>
            (check, $"service:{service.ServiceId}{(checks.Count > 1 ? $":{Names.Text(i + 1)}" : "")}", $"Service '{service.Name}' check"));
    }

    public static bool IsHostName(string text) => text.Length <= 253 && Prefixes.ParseAddress(text) is null
        && (text.EndsWith('.') ? text[..^1] : text).Split('.') is var labels && !labels[^1].All(char.IsAsciiDigit)
        && labels.All(label => label.Length is > 0 and <= Names.MaxLabel && ConsulLabels.MetaKey(label) == label);

    /// <returns>Null: it is a host name.</returns>
    private static IPAddress? ParseAddress(string text) => IsHostName(text) ? null
        : Prefixes.ParseAddress(text) is { } address && !address.Equals(IPAddress.Any) && !address.Equals(IPAddress.IPv6Any) ? address
        : throw Bad($"Address: '{Limits.Shown(text)}' is neither a host's IP address nor a host name; omit it to use the node's address");

    private static Endpoint? ContainerAt(Snapshot snapshot, string nodeId, IPAddress? address)
    {
        if (address is null)
            return null;
        if (snapshot.BackendsOn(nodeId).FirstOrDefault(backend => backend.Addresses.Contains(address)) is { } own)
            return own.Endpoint;
        return !snapshot.Networks.Values.Any(one => one.Subnet4?.Contains(address) == true || one.Subnet6?.Contains(address) == true) ? null
            : throw Bad($"Address: {address} is on an overlay network, but no container on this node has it; " +
                "attach the container first (overlaynet attach), then register it on the node where it runs");
    }

    /// <summary>The address of this node's container that has a host name, such as the one that Spring Cloud registers.</summary>
    /// <returns>Null: no container has the name.</returns>
    private static IPAddress? ContainerNamed(Snapshot snapshot, string nodeId, string hostName, string service, IPAddress? caller)
    {
        bool Is(string? name) => hostName.TrimEnd('.').Equals(name, StringComparison.OrdinalIgnoreCase);
        if (Is("localhost") || Is(snapshot.Nodes.GetValueOrDefault(nodeId)?.Name))
            return null;
        var named = snapshot.BackendsOn(nodeId).Where(backend => Is(backend.Name) || backend.Endpoint.Aliases.Any(Is)).ToList();
        var containers = named.ToLookup(backend => backend.Endpoint.ContainerKey());
        if (named.Find(backend => backend.Addresses.Contains(caller)) is { } own)
            named = [.. containers[own.Endpoint.ContainerKey()]];
        else if (containers.Count > 1)
            throw Bad($"Address: several containers on this node have the name '{hostName}'; register with the container's IP address");
        return named.OrderBy(backend => snapshot.Networks[backend.Endpoint.NetworkId].Internal)
            .ThenBy(backend => !snapshot.Named(Kinds.Service, service.ToLowerInvariant(), backend.Endpoint.NetworkId).Any())
            .ThenBy(backend => snapshot.Networks[backend.Endpoint.NetworkId].Name, StringComparer.Ordinal).FirstOrDefault()?.Address;
    }

    private static string MetaKey(string key) => key.Length is > 0 and <= MaxMetaKey && ConsulLabels.MetaKey(key) == key ? key
        : throw Bad($"Meta: '{Limits.Shown(key)}' is not a valid key; use up to {MaxMetaKey} letters, digits, '-' and '_'");

    private static IEnumerable<TaggedAddress> TaggedAddresses(JsonObject all) =>
        from entry in all
        let fields = WithPlainNames(Fields(all, entry.Key))
        select new TaggedAddress(entry.Key, Text(fields, "Address") ?? "", (int)(Number(fields, "Port") ?? 0));
}
