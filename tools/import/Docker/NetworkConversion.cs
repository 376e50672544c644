using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Kernel;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Names an application's networks, and describes those that belong to no other cluster file.</summary>
internal sealed class NetworkConversion(ExistingCluster cluster, Imported into, List<Problem> problems)
{
    /// <summary>Docker's name of a network that is spelled differently here. Later imports recognise the network by it.</summary>
    private const string SourceLabel = PluginLabels.ImportedFrom;

    private const string MtuOption = "com.docker.network.driver.mtu";

    // Swarm's VNIs are not carried over, and the bind address is carried over with the ports.
    private static readonly HashSet<string> KnownOptions =
        [MtuOption, "mtu", "encrypted", "com.docker.network.driver.overlay.vxlanid_list", SourceNetwork.BindAddressOption];

    private readonly NetworkAddressing _addressing = new(cluster, into, problems);

    /// <returns>By Docker's name.</returns>
    public Dictionary<string, ConvertedNetwork> Convert(IReadOnlyList<SourceNetwork> all)
    {
        // Several keys of a Compose file may name one network.
        var networks = all.GroupBy(network => network.Name).Select(same => same.MinBy(network => network.Scope)!).ToList();
        var (names, taken) = (new Dictionary<string, string>(), new HashSet<string>());
        foreach (var network in networks.OrderBy(network => DockerNames.Network(network.Name) != network.Name))
        {
            if (!taken.Add(names[network.Name] = Name(network, taken)))
                problems.Add(new Problem(network.Place, $"the network '{network.Name}' and another would be named '{names[network.Name]}'",
                    "rename one of the two"));
        }
        var converted = new Dictionary<string, ConvertedNetwork>();
        var defined = new List<FileObject>();
        foreach (var network in networks)
        {
            var (name, existing) = (names[network.Name], cluster.Network(names[network.Name]));
            var isDefined = IsDefined(network, name, existing);
            var isInternal = isDefined && network.Scope != NetworkScope.External ? network.IsInternal
                : existing?.Internal ?? network.IsInternal;
            List<Setting> settings = isDefined ? ExtensionSettings.Over(Settings(network, name, existing, isInternal), network.Settings)
                : [];
            if (!isDefined && network.Settings is [var unused, ..])
                problems.Add(
                    new Problem(unused.Place!, $"the network '{name}' does not belong to this project, so its settings cannot apply",
                    $"remove them, and run 'overlaynet network update {name}'"));
            converted[network.Name] = new ConvertedNetwork(name, isDefined, isInternal,
                existing?.Subnet6 is not null || settings.Exists(setting => setting.Key == "subnet6"));
            if (isDefined)
                defined.Add(new FileObject("networks", name, [.. settings]) { Place = network.Place });
        }
        // 'apply' creates networks in the file's order, and an automatic subnet must not take one that a later network states.
        into.Objects.AddRange(defined.OrderBy(network => network.Settings.All(setting => setting.Key != "subnet")));
        return converted;
    }

    private string Name(SourceNetwork network, HashSet<string> taken)
    {
        var plain = DockerNames.Network(network.Name);
        var hashed = DockerNames.WithHash(plain, network.Name);
        var (name, reason) = cluster.Network(hashed) is null && !taken.Contains(plain) && !IsAnother(cluster.Network(plain), network)
            ? (plain, "its name is not valid in the cluster")
            : (hashed, $"'{plain}' is another network");
        if (name != network.Name)
            into.Rename(network.Place, $"the network '{network.Name}'", name, reason);
        return name;
    }

    private static bool IsAnother(Network? existing, SourceNetwork network)
    {
        if (existing is null || (network.Scope == NetworkScope.External && existing.Name == network.Name))
            return false;
        return existing.Labels.TryGetValue(SourceLabel, out var source)
            ? source != network.Name
            : network.Scope != NetworkScope.External && existing.Name != network.Name && ExistingCluster.SetOf(existing.Labels) is not null;
    }

    private bool IsDefined(SourceNetwork network, string name, Network? existing)
    {
        if (existing is null)
        {
            if (network.Scope != NetworkScope.External)
                return true;
            if (cluster.IsKnown)
                into.Note(network.Place, $"the external network '{name}' does not exist in the cluster, so this file creates it",
                    $"remove any Docker network named '{name}' from the hosts; for other settings, run " +
                        $"'overlaynet network create {name}' with them and repeat the import");
            else
                into.Note(network.Place, $"the network '{name}' is external and is not imported",
                    $"if 'overlaynet network ls' does not list it, run 'overlaynet network create {(network.IsInternal ? "--internal " : "")}" +
                        $"{name}' before 'apply'");
            return cluster.IsKnown;
        }
        var set = ExistingCluster.SetOf(existing.Labels);
        if (set is null ? network.Scope == NetworkScope.Project : set == into.Set)
            return true;
        if (network.Scope != NetworkScope.External)
            into.Note(network.Place, $"the network '{name}' exists already, so this file uses it with its current settings",
                $"check them with 'overlaynet network inspect {name}'");
        if ((network.IsInternal && !existing.Internal) || (IsEncrypted(network) && !existing.Encrypted))
            problems.Add(new Problem(network.Place,
                $"the network '{name}' is {(network.IsInternal && !existing.Internal ? "internal" : "encrypted")}, but the cluster's " +
                "network of this name is not", "rename one of the two, or give them the same settings"));
        return false;
    }

    private List<Setting?> Settings(SourceNetwork network, string name, Network? existing, bool isInternal)
    {
        foreach (var option in (network.DriverOptions?.Entries ?? []).Where(option => !KnownOptions.Contains(option.Key)))
            into.Note(option.Place, $"the driver option '{option.Key}' is not imported",
                "list the settings of a network with 'overlaynet network create --help'");
        var labels = SourceLabels.Convert(network.Labels, into);
        if (name != network.Name)
            labels[SourceLabel] = network.Name;
        var addressing = _addressing.Settings(network, name, existing);
        return
        [
            .. addressing,
            Imported.One("mtu", Mtu(network, addressing.Exists(setting => setting?.Key == "subnet6"))),
            // A cluster file cannot turn encryption off.
            Imported.Switch("encrypted", IsEncrypted(network) || existing?.Encrypted == true),
            Imported.Switch("internal", isInternal),
            Imported.Named("labels", labels),
        ];
    }

    // Docker's overlay driver looks only at whether the option is present.
    private static bool IsEncrypted(SourceNetwork network) =>
        network.DriverOptions?.Entries.Any(option => option.Key == "encrypted") == true;

    private string? Mtu(SourceNetwork network, bool hasIPv6)
    {
        if ((network.DriverOptions?[MtuOption] ?? network.DriverOptions?["mtu"]) is not TextNode { Text: not "0" } mtu)
            return null;
        var (min, max) = NetworkOptions.Set.All.Single(option => option.Key == "mtu").Range!.Value;
        min = hasIPv6 ? OverlayMtu.MinIPv6 : min;
        if (int.TryParse(mtu.Text, NumberStyles.None, CultureInfo.InvariantCulture, out var bytes) && bytes >= min && bytes <= max)
            return mtu.Text;
        problems.Add(new Problem(mtu.Place, $"the MTU '{mtu.Text}' is not supported", $"use {min} to {max}, or leave the option out"));
        return null;
    }
}
