namespace OverlayNet.Contracts;

/// <summary>What daemons and importers must agree on about the Consul catalog.</summary>
public static class Catalog
{
    /// <summary>Among <see cref="Node.Features"/>: the daemon knows --unlisted, --catalog-name and <see cref="CatalogToken"/>.</summary>
    public const string Feature = "catalog-access";

    /// <summary>Among <see cref="Node.Features"/>: the node has the setting consul.listen.</summary>
    public const string ListenerFeature = "consul-api";

    /// <summary>Where containers reach the API, on the addresses of the node's resolver.</summary>
    public const int ContainerPort = 8500;

    /// <summary>The name under which a service is listed.</summary>
    public static string NameOf(Service service) => GivenNameOf(service) ?? service.Name;

    /// <returns>Null: the service is listed under its own name.</returns>
    public static string? GivenNameOf(Service service) =>
        service.CatalogName ?? (service.Labels.GetValueOrDefault(ConsulLabels.Service) is { Length: > 0 } name ? name : null);
}
