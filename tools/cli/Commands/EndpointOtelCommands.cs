using System.CommandLine;
using System.Text;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet endpoint otel</c> and <c>overlaynet endpoint connections</c>: what ties an application's own telemetry to the
/// network's.</summary>
internal static class EndpointOtelCommands
{
    public static CliCommand Otel(Shell shell, Option<string?> network)
    {
        var reference = Objects.Reference("ENDPOINT", "endpoint", EndpointsApi.List, shell);
        var command = new CliCommand("otel", "Print the OpenTelemetry resource attributes of an endpoint as an environment variable.",
            "endpoint otel web1", "env $(overlaynet endpoint otel web1) ./server") { network, reference };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var endpoint = await api.CallAsync(EndpointsApi.Show.For(parsed.GetValue(reference)!, parsed, network), cancellation);
            var on = await api.CallAsync(NetworksApi.Show.For(endpoint.NetworkId), cancellation);
            var node = await api.CallAsync(NodesApi.Show.For(endpoint.NodeId), cancellation);
            var service = endpoint.ServiceId is { } id
                ? await api.CallAsync(ServicesApi.Show.For(id), cancellation)
                : null;
            const string variable = "OTEL_RESOURCE_ATTRIBUTES";
            var attributes = Attributes(endpoint, on, node, service);
            parsed.InvocationConfiguration.Output.WriteLine(
                shell.WantsJson(parsed) ? new JsonObject { [variable] = attributes }.ToJsonString() : $"{variable}={attributes}");
        });
        return command;
    }

    /// <summary>
    /// Pairs as in https://opentelemetry.io/docs/specs/otel/resource/sdk/#specifying-resource-information-via-an-environment-variable:
    /// values are percent-encoded.
    /// </summary>
    internal static string Attributes(Endpoint endpoint, Network network, Node node, Service? service)
    {
        var pairs = new List<(string Key, string? Value)>
        {
            ("service.name", service?.Name),
            ("service.namespace", network.Name),
            ("service.instance.id", endpoint.Id),
            ("service.id", service?.Id),
            ("instance.address", (endpoint.Address4 ?? endpoint.Address6)?.ToString()),
            ("host.name", node.Name),
            ("cloud.region", node.Dc),
            ("overlaynet.endpoint", endpoint.Name),
        };
        return string.Join(',', pairs.Where(pair => pair.Value is { Length: > 0 }).Select(pair => $"{pair.Key}={Encode(pair.Value!)}"));
    }

    public static CliCommand Connections(Shell shell, Option<string?> network)
    {
        var reference = Objects.Reference("ENDPOINT", "endpoint", EndpointsApi.List, shell);
        var command = new CliCommand("connections", "List a container's connections to service VIPs and the backend of each connection.",
            "endpoint connections client1") { network, reference };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            var operation = EndpointsApi.Connections.For(parsed.GetValue(reference)!).With(("network", parsed.GetValue(network)));
            var body = await api.SendAsync(operation, cancellation);
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, body);
                return;
            }
            var table = new Table("PROTO", "CLIENT", "VIP", "SERVICE", "INSTANCE", "NODE", "ADDRESS", "STATE");
            foreach (var one in ApiClient.Parse(body, OverlayNetJson.Default.ListVipConnection))
            {
                table.Add(
                    Text.Word(one.Protocol), new System.Net.IPEndPoint(one.Source, one.SourcePort)
                        .ToString(), new System.Net.IPEndPoint(one.Vip, one.VipPort).ToString(), one.Service,
                    one.Endpoint ?? "-", one.Node ?? "-", new System.Net.IPEndPoint(one.Server, one.ServerPort).ToString(), one.Live
                        ? "live"
                        : "closing");
            }
            table.Write(output);
        });
        return command;
    }

    /// <summary>What W3C Baggage allows in a value stays; everything else, the separators first of all, becomes %XX of its UTF-8
    /// bytes.</summary>
    private static string Encode(string value)
    {
        var encoded = new StringBuilder(value.Length);
        foreach (var b in Encoding.UTF8.GetBytes(value))
        {
            if (b is > 0x20 and < 0x7f && b is not ((byte)'"' or (byte)',' or (byte)';' or (byte)'\\' or (byte)'%' or (byte)'='))
                encoded.Append((char)b);
            else
                encoded.Append('%').Append(b.ToString("X2", System.Globalization.CultureInfo.InvariantCulture));
        }
        return encoded.ToString();
    }
}
