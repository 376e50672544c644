using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Decides whether the Consul catalog lists an application's services, and with which names and tags.</summary>
/// <param name="foreign">The cluster's services that do not belong to the application.</param>
internal sealed class CatalogListing(SourceApplication application, ExistingCluster cluster, IEnumerable<Service> foreign, Imported into)
{
    private const string NameKey = "catalog-name";

    private readonly List<Service> _routed =
        [.. foreign.Where(service => !service.Unlisted && service.Labels.Keys.Any(TraefikSetup.IsRouting))];

    private readonly HashSet<string> _taken = foreign.Where(service => !service.Unlisted).Select(Catalog.NameOf)
        .Concat(cluster.RegisteredNames).ToHashSet(StringComparer.OrdinalIgnoreCase);

    /// <summary>The labels for a service, which are its tags: its own, and those of its containers that are meant for a proxy.</summary>
    public static Dictionary<string, string> LabelsOf(SourceService service, Imported into) => SourceLabels.Convert(
        service.ContainerLabels.Where(IsForCatalog).Concat(service.Labels).Select(TraefikSetup.ForConsulProvider), into);

    /// <param name="name">The service's name in the cluster.</param>
    /// <param name="before">The service as an earlier import left it; null: it is new.</param>
    public IEnumerable<Setting?> Settings(SourceService service, string name, Dictionary<string, string> labels, Service? before)
    {
        // A listed service may have readers, so it stays listed under its name.
        if (!cluster.KnowsUnlisted || before is { Unlisted: false })
            return [Imported.One(NameKey, before?.CatalogName)];
        var isWanted = labels.Any(label => !TraefikSetup.IsRefusal(label)) || service.Settings.Any(setting => setting.Key == NameKey);
        if (!isWanted)
            return [Imported.Switch("unlisted", application.IsCompose || before is not null)];
        // Traefik's Docker provider names a Compose service so.
        var qualified = DockerNames.Service(application.IsSwarm ? service.Name : $"{service.Name}-{service.Project}");
        if (qualified == name || service.Settings.Any(setting => setting.Key == NameKey)
            || !(_taken.Contains(name) || TraefikSetup.UsesDefaultName(labels)))
            return [];
        if (_taken.Contains(name))
            into.Rename(service.Place, $"in the Consul catalog, service '{service.Name}'", qualified,
                $"something else is listed as '{name}'",
                $"let the catalog's clients ask for '{qualified}', or set '{NameKey}' under {ExtensionSettings.Key}");
        return [Imported.One(NameKey, qualified)];
    }

    /// <summary>Refuses a deployment that would mix its requests with another project's. The same name in the catalog allows it.</summary>
    public void CheckTraefikNames(SourceService service, Dictionary<string, string> labels, List<Problem> problems)
    {
        var given = service.Settings.FirstOrDefault(setting => setting.Key == NameKey)?.One;
        var clashes = labels.Keys.Any(TraefikSetup.IsRouting)
            ? _routed.Where(other => given is null || other.CatalogName != given)
                .SelectMany(other => TraefikSetup.Clashes(labels, other.Labels), (other, name) => (Other: other, Name: name))
            : [];
        if (clashes.FirstOrDefault() is not ({ } rival, var shared))
            return;
        var owner = ExistingCluster.SetOf(rival.Labels) is { } set ? $" of '{set}'" : "";
        (into.IsDeployment ? problems : into.Changes).Add(new Problem(service.Place,
            $"service '{service.Name}' and service '{rival.Name}'{owner} both define {shared}, so Traefik would mix their requests",
            $"use another name in these labels; if that is intended, give both the same '{NameKey}' under {ExtensionSettings.Key}"));
    }

    private static bool IsForCatalog(MapEntry label) => TraefikSetup.IsRouting(label.Key) || label.Key == ConsulLabels.Tags
        || label.Key.StartsWith(ConsulLabels.Meta, StringComparison.Ordinal);
}
