using System.Globalization;
using System.Net;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Metrics;

/// <summary>A group of Prometheus' http_sd (https://prometheus.io/docs/prometheus/latest/http_sd/).</summary>
public sealed record TargetGroup
{
    /// <summary>Each <c>address:port</c>.</summary>
    public required IReadOnlyList<string> Targets { get; init; }
    public required IReadOnlyDictionary<string, string> Labels { get; init; }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(List<TargetGroup>))]
internal sealed partial class ReadableJson : JsonSerializerContext;

/// <summary>The endpoints of services as scrape targets. Pure.</summary>
public static class PrometheusTargets
{
    /// <summary>A service's or endpoint's label that names the port to scrape, a number.</summary>
    public const string PortLabel = "prometheus.port";
    private const string Meta = "__meta_overlaynet_";

    /// <summary>
    /// One group for each container and external backend, whatever its state: what fails must be seen to fail, so states are labels.
    /// Backends in peer clusters have no address of their own, and a service without a TCP port or <see cref="PortLabel"/> has no port.
    /// </summary>
    /// <param name="service">Name; null: every service.</param>
    /// <param name="network">Name; null: every network.</param>
    /// <param name="port">Name, number at the VIP or number at the endpoint; null: the first TCP port.</param>
    public static List<TargetGroup> Of(Snapshot snapshot, string? service, string? network, string? port)
    {
        var groups = new List<TargetGroup>();
        foreach (var one in snapshot.Services.Values.OrderBy(one => one.Name, StringComparer.Ordinal).ThenBy(one => one.Id,
            StringComparer.Ordinal))
        {
            if (!snapshot.Networks.TryGetValue(one.NetworkId, out var on)
                || (service is { Length: > 0 } && one.Name != service) || (network is { Length: > 0 } && on.Name != network))
                continue;
            foreach (var backend in snapshot.BackendsOf(one).Own.All.OrderBy(backend => backend.Name, StringComparer.Ordinal))
            {
                if (backend.Address is { } address && PortOf(one, backend, port) is { } found)
                    groups.Add(Group(on, one, backend, address, found));
            }
        }
        return groups;
    }

    private static (int Number, string? Name)? PortOf(Service service, Backend backend, string? wanted)
    {
        if (wanted is not { Length: > 0 })
        {
            if ((backend.Labels.GetValueOrDefault(PortLabel) ?? service.Labels.GetValueOrDefault(PortLabel)) is { } label)
                return PortSyntax.Number(label) is { } number ? (number, null) : null;
            return service.Ports.FirstOrDefault(port => port.Protocol == PortProtocol.Tcp) is { } first
                ? (backend.PortFor(first.Target), first.Name)
                : null;
        }
        return service.Ports.FirstOrDefault(
            port => port.Protocol == PortProtocol.Tcp
                && (port.Name == wanted || Text(port.Port) == wanted || Text(port.Target) == wanted)) is { } match
            ? (backend.PortFor(match.Target), match.Name)
            : null;
    }

    private static TargetGroup Group(Network network, Service service, Backend backend, IPAddress address, (int Number, string? Name) port)
    {
        var labels = new SortedDictionary<string, string>(StringComparer.Ordinal)
        {
            [Meta + "network"] = network.Name,
            [Meta + "service"] = service.Name,
            [Meta + "service_id"] = service.Id,
            [Meta + "endpoint"] = backend.Name,
            [Meta + "endpoint_id"] = backend.Id,
            [Meta + "state"] = backend.Health.ToString().ToLowerInvariant(),
            [Meta + "origin"] = backend.Origin.ToString().ToLowerInvariant(),
            [Meta + "port_name"] = port.Name ?? "",
            [Meta + "node"] = backend.NodeName,
            [Meta + "node_address"] = backend.Node?.Address.ToString() ?? "",
            [Meta + "dc"] = backend.Node?.Dc ?? "",
        };
        foreach (var (name, value) in service.Labels)
            labels[Meta + "service_label_" + Clean(name)] = value;
        foreach (var (name, value) in backend.Labels)
            labels[Meta + "label_" + Clean(name)] = value;
        return new TargetGroup { Targets = [new IPEndPoint(address, port.Number).ToString()], Labels = labels };
    }

    /// <summary>What may be in a label's name in Prometheus.</summary>
    private static string Clean(string name) => string.Concat(name.Select(c => char.IsAsciiLetterOrDigit(c) ? c : '_'));

    private static string Text(int number) => number.ToString(CultureInfo.InvariantCulture);
}
