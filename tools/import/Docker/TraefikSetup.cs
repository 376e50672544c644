using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>What changes for Traefik when it finds its routes in the Consul catalog, and not through Docker. Pure.</summary>
internal static partial class TraefikSetup
{
    private const string Enable = "traefik.enable", Provider = "--providers.consulcatalog";
    private const RegexOptions AnyCase = RegexOptions.IgnoreCase | RegexOptions.CultureInvariant;

    /// <summary>Whether a label means the same to the Consul provider as to the Docker provider.</summary>
    public static bool IsRouting(string key) => RoutingKey().IsMatch(key);

    public static bool IsRefusal(KeyValuePair<string, string> label) => label.Key == Enable && Booleans.Parse(label.Value) == false;

    /// <summary>What labels define then belongs to another provider, so references such as <c>auth@docker</c> must follow.</summary>
    public static MapEntry ForConsulProvider(MapEntry label) => IsRouting(label.Key) && label.Value is TextNode value
        ? label with { Value = value with { Text = DockerReference().Replace(value.Text, "@consulcatalog") } }
        : label;

    /// <summary>Whether Traefik would derive the name of a service, or a router's rule, from the name in the catalog.</summary>
    public static bool UsesDefaultName(IReadOnlyDictionary<string, string> labels) => IsRouted(labels)
        && !(labels.Keys.Any(ServiceKey().IsMatch) && labels.Keys.Any(RouterKey().IsMatch));

    /// <param name="ports">How many ports the service lists.</param>
    public static void Note(SourceService service, IReadOnlyDictionary<string, string> labels, int ports, Imported into)
    {
        if (UsesDockerProvider(service))
            into.Change(service.Place,
                $"service '{service.Name}' runs Traefik with its Docker provider, which sees only its own host and ignores drains",
                $"replace the provider's options and the Docker socket by {Provider}.endpoint.address=" +
                    $"{NodeResolver.DefaultAddresses[0]}:{Catalog.ContainerPort} {Provider}.watch=true " +
                    $"{Provider}.exposedbydefault=false, " +
                    "set CONSUL_HTTP_TOKEN to the output of 'overlaynet catalog-token create traefik', write @consulcatalog for @docker " +
                    $"in Traefik's own settings, and give each routed service the label {Enable}=true; see docs/guides/https.md");
        if (IsRouted(labels) && ports != 1 && !labels.Keys.Any(PortKey().IsMatch))
            into.Note(service.Place, $"Traefik's Consul provider cannot tell the port of service '{service.Name}' from its image",
                "add the label traefik.http.services.NAME.loadbalancer.server.port");
    }

    private static bool IsRouted(IReadOnlyDictionary<string, string> labels) => labels.Keys.Any(IsRouting) && !labels.Any(IsRefusal);

    /// <summary>Its settings may be in a file, so the socket counts too.</summary>
    private static bool UsesDockerProvider(SourceService service) => service.Texts.Any(DockerProviderOption().IsMatch)
        || (service.HasDockerSocket && TraefikImage().IsMatch(service.HostUse.Image ?? ""));

    [GeneratedRegex(@"^traefik\.(enable$|(http|tcp|udp|tls)\.)", AnyCase)]
    private static partial Regex RoutingKey();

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
