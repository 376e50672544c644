using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>What changes for Traefik when it finds its routes in the Consul catalog, and not through Docker. Pure.</summary>
internal static partial class TraefikSetup
{
    private const string Enable = "traefik.enable", Provider = "--providers.consulcatalog";
    private const RegexOptions AnyCase = RegexOptions.IgnoreCase | RegexOptions.CultureInvariant;

    /// <summary>Whether a label is for Traefik, and not only for its Docker provider. Constraints often use such labels too.</summary>
    public static bool IsRouting(string key) => RoutingKey().IsMatch(key);

    public static bool IsRefusal(KeyValuePair<string, string> label) => label.Key == Enable && Booleans.Parse(label.Value) == false;

    /// <summary>What labels define then belongs to another provider, so references such as <c>auth@docker</c> must follow.</summary>
    public static MapEntry ForConsulProvider(MapEntry label) => IsRouting(label.Key) && label.Value is TextNode value
        ? label with { Value = value with { Text = DockerReference().Replace(value.Text, "@consulcatalog") } }
        : label;

    /// <summary>Whether Traefik would derive the name of a service, or a router's rule, from the name in the catalog.</summary>
    public static bool UsesDefaultName(IReadOnlyDictionary<string, string> labels) => IsRouted(labels)
        && !(labels.Keys.Any(ServiceKey().IsMatch) && labels.Keys.Any(RouterKey().IsMatch));

    /// <summary>The ports that the labels send requests to.</summary>
    public static IEnumerable<string> PortsOf(IReadOnlyDictionary<string, string> labels) =>
        from label in labels
        where PortKey().IsMatch(label.Key) && SourcePortRange.Parse(label.Value) is { Count: 1 }
        select label.Key.StartsWith("traefik.udp.", StringComparison.OrdinalIgnoreCase) ? $"{label.Value}/udp" : label.Value;

    /// <summary>
    /// What two sets of labels both define, such as <c>traefik.http.services.app</c>. Traefik pools the servers of such a service, and
    /// drops a router or middleware whose definitions differ.
    /// </summary>
    public static IEnumerable<string> Clashes(IReadOnlyDictionary<string, string> labels, IReadOnlyDictionary<string, string> others)
    {
        var theirs = Definitions(others);
        return
            from own in Definitions(labels)
            where theirs.Contains(own.Key) && (ServiceKey().IsMatch($"{own.Key}.") || !own.ToHashSet().SetEquals(theirs[own.Key]))
            select own.Key;
    }

    /// <param name="ports">How many ports the service lists.</param>
    /// <param name="before">The service as an earlier import left it; null: it is new.</param>
    public static void Note(SourceService service, IReadOnlyDictionary<string, string> labels, int ports, Service? before, Imported into)
    {
        if (UsesDockerProvider(service))
            into.Change(service.Place,
                $"service '{service.Name}' runs Traefik with its Docker provider, which sees only its own host and ignores drains",
                $"replace that provider and the Docker socket by {Provider}.endpoint.address=" +
                    $"{NodeResolver.DefaultAddresses[0]}:{Catalog.ContainerPort} {Provider}.watch=true " +
                    $"{Provider}.exposedbydefault=false, or by the same keys in traefik.yml if there is one; " +
                    "set CONSUL_HTTP_TOKEN to the output of 'overlaynet catalog-token create --network NETWORK traefik'; " +
                    $"give each routed service the label {Enable}=true; carry over 'constraints' and 'defaultRule', without which " +
                    "Traefik serves every service that it can read; docs/guides/https.md shows how");
        if (IsRouted(labels) && ports != 1 && !labels.Keys.Any(PortKey().IsMatch))
            into.Note(service.Place, $"Traefik's Consul provider cannot tell the port of service '{service.Name}' from its image",
                "add the label traefik.http.services.NAME.loadbalancer.server.port");
        if (PortsOf(before?.Labels ?? NoLabels.Instance).Except(PortsOf(labels)).Any() && PortsOf(labels).Any())
            into.Change(service.Place,
                $"Traefik uses the new port of service '{service.Name}' at once, so requests to its old containers fail",
                "to avoid that, first deploy a version that listens on both ports");
    }

    private static ILookup<string, string> Definitions(IReadOnlyDictionary<string, string> labels) =>
        (IsRouted(labels) ? labels : NoLabels.Instance)
        .Select(label => (Name: DefinitionKey().Match(label.Key).Value, Text: $"{label.Key.ToLowerInvariant()}={label.Value}"))
        .Where(label => label.Name.Length > 0).ToLookup(label => label.Name, label => label.Text);

    private static bool IsRouted(IReadOnlyDictionary<string, string> labels) => labels.Keys.Any(IsRouting) && !labels.Any(IsRefusal);

    /// <summary>Its settings may be in a file, so the socket counts too.</summary>
    private static bool UsesDockerProvider(SourceService service) => service.Texts.Any(DockerProviderOption().IsMatch)
        || (service.HasDockerSocket && TraefikImage().IsMatch(service.HostUse.Image ?? ""));

    [GeneratedRegex(@"^traefik\.(?!docker\.|swarm\.)", AnyCase)]
    private static partial Regex RoutingKey();

    [GeneratedRegex(@"^traefik\.\w+\.(services|routers|middlewares)\.[^.]+", AnyCase)]
    private static partial Regex DefinitionKey();

    [GeneratedRegex(@"^traefik\.\w+\.services\.", AnyCase)]
    private static partial Regex ServiceKey();

    [GeneratedRegex(@"^traefik\.(\w+\.routers\.[^.]+\.rule$|udp\.routers\.)", AnyCase)]
    private static partial Regex RouterKey();

    [GeneratedRegex(@"^traefik\..+\.loadbalancer\.server\.(port|url)$", AnyCase)]
    private static partial Regex PortKey();

    [GeneratedRegex(@"(?<=\w)@(docker|swarm)(?=\s*(,|$))", RegexOptions.CultureInvariant)]
    private static partial Regex DockerReference();

    [GeneratedRegex(@"(--providers\.|^TRAEFIK_PROVIDERS_)(docker|swarm)(?!=false)", AnyCase)]
    private static partial Regex DockerProviderOption();

    [GeneratedRegex(@"(^|/)traefik([:@]|$)", RegexOptions.CultureInvariant)]
    private static partial Regex TraefikImage();
}
