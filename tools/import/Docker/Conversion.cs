using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Docker;

/// <param name="Name">In the cluster.</param>
/// <param name="IsDefined">The cluster file describes it; otherwise the file only uses it.</param>
internal sealed record ConvertedNetwork(string Name, bool IsDefined, bool IsInternal, bool HasIPv6);

/// <param name="Name">In the cluster, on each of its networks. Null: its containers are in no service.</param>
/// <param name="KeptPorts">The ports that Docker goes on publishing.</param>
/// <param name="SearchFirst">The domains of the networks in which its containers must look for a name before their others.</param>
internal sealed record ConvertedService(SourceService Source, string? Name, IReadOnlyList<SourcePort> KeptPorts, SelfResolution Self,
    IReadOnlyList<string> SearchFirst);

/// <summary>What became of an application's networks and services.</summary>
/// <param name="Networks">By Docker's name.</param>
internal sealed record Conversion(SourceApplication Source, IReadOnlyDictionary<string, ConvertedNetwork> Networks,
    IReadOnlyList<ConvertedService> Services, IReadOnlyDictionary<Workload, Placement> Placements)
{
    /// <returns>The new name of one of Docker's networks; null: it has none.</returns>
    public string? RenamedNetwork(string name) => Networks.GetValueOrDefault(name)?.Name is { } renamed && renamed != name ? renamed : null;

    /// <summary>Adds the application's objects to <paramref name="into"/>.</summary>
    public static Conversion Run(SourceApplication application, ExistingCluster cluster, Imported into, List<Problem> problems)
    {
        into.Set = application.Project is { } project ? DockerNames.Set(project) : null;
        if (into.Set != application.Project && application.Services is [var first, ..])
            into.Rename(first.Place, $"the project '{application.Project}'", into.Set!, "its name is not a DNS label",
                "keep this 'name:' in the file, so that --prune finds the project's objects");
        if (!cluster.IsKnown && application.Networks.FirstOrDefault(network => network.Scope != NetworkScope.Project) is { } shared)
            into.Note(shared.Place, $"names on the shared network '{shared.Name}' were not compared with the cluster ({cluster.Failure})",
                "if 'apply' reports a conflict with another project, repeat the import as root on a node of the cluster");
        var networks = new NetworkConversion(cluster, into, problems).Convert(application.Networks);
        var (services, placements) = new ServiceConversion(application, networks, cluster, into).Convert(problems);
        var conversion = new Conversion(application, networks, services, placements);
        into.Objects.AddRange(application.FloatingVips.Select(conversion.WithOwnService));
        new RuleNames(conversion).Convert(into.Objects);
        RuntimeChanges.Note(conversion, into);
        return conversion;
    }

    /// <summary>A floating VIP means the project's own service, also if another project has one of that name.</summary>
    private FileObject WithOwnService(FileObject vip)
    {
        var key = vip.Settings.FirstOrDefault(setting => setting.Key == "service")?.One;
        if (Services.FirstOrDefault(service => service.Source.Key == key) is not { Name: { } name } own)
            return vip;
        // The network would also apply to a port's own service, as in 443@api.
        var entry = vip.Settings.Any(setting => (setting.Several ?? [setting.One ?? ""]).Any(value => value.Contains('@'))) ? null
            : own.Source.Attachments.Select(attachment => Networks[attachment.Network.Name]).FirstOrDefault(one => !one.IsInternal);
        return vip with
        {
            Settings = ExtensionSettings.Over([Imported.One("network", entry?.Name)],
                [.. vip.Settings.Select(setting => setting.Key == "service" ? setting with { One = name } : setting)]),
        };
    }
}
