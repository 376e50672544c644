using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Networks and services of a compose project. What runs in its containers stays compose's.</summary>
internal sealed class ComposeImport(Imported into)
{
    private const string Default = "default";

    // What is about containers, and goes on as it is.
    private static readonly Dictionary<string, string> NotCarried = new()
    {
        ["links"] = "every service on a network resolves by name; use 'aliases' for additional names",
        ["external_links"] = "attach both containers to the same network",
        ["extra_hosts"] = "keep this setting in the Compose file",
        ["dns"] = "OverlayNet's DNS server answers container queries and forwards other names to the host's DNS servers",
    };

    public void Read(MapNode file)
    {
        var services = (file.Map("services")?.Entries ?? []).Where(entry => entry.Value is MapNode).ToList();
        var used = services.SelectMany(entry => NetworksOf((MapNode)entry.Value)).Select(network => network.Name).ToHashSet();
        var networks = file.Map("networks");
        foreach (var name in used.Where(name => networks?.Entries.All(entry => entry.Key != name) ?? true).ToList())
        {
            if (name != Default)
                into.Note(services[0].Place, $"the network '{name}' is used but not defined",
                    "the network is created with an automatically assigned subnet");
            into.Add("networks", NameOf(name, null, file), []);
        }
        foreach (var entry in networks?.Entries ?? [])
            Network(entry, file);
        foreach (var entry in services)
            Service(entry, file, networks);
    }

    private void Network(MapEntry entry, MapNode file)
    {
        var map = entry.Value as MapNode ?? new MapNode(entry.Place, []);
        var name = NameOf(entry.Key, map, file);
        if (map["external"] is MapNode || into.IsTrue(map["external"]))
        {
            into.Note(entry.Place, $"the network '{name}' is external and is not imported",
                "check that the network exists with 'overlaynet network ls'");
            return;
        }
        var (pools, options) = (map.Map("ipam")?.List("config").OfType<MapNode>().ToList() ?? [], map.Map("driver_opts"));
        MapNode? Pool(bool isSix) => pools.FirstOrDefault(pool => pool.Text("subnet")?.Contains(':', StringComparison.Ordinal) == isSix);
        if (map["enable_ipv6"] is { Place: var place } ipv6 && into.IsTrue(ipv6) && Pool(true) is null)
            into.Note(place, "IPv6 subnets are not assigned automatically", "specify one, for example 'subnet6: fd00:10::/64'");
        if (map.Text("driver") is { } driver and not ("overlay" or "bridge" or "default"))
            into.Note(map["driver"]!.Place, $"network driver {driver} is not supported, so the network is imported as an overlay",
                "keep containers that need the host's LAN on a Docker network");
        into.Add("networks", name,
        [
            Imported.One("subnet", Pool(false)?.Text("subnet")),
            Imported.One("subnet6", Pool(true)?.Text("subnet")),
            Imported.One("ip-range", Pool(false)?.Text("ip_range")),
            Imported.One("gateway", Pool(false)?.Text("gateway")),
            Imported.One("gateway6", Pool(true)?.Text("gateway")),
            Imported.One("mtu", options?.Text("com.docker.network.driver.mtu") ?? options?.Text("mtu")),
            Imported.Switch("encrypted", options?.Entries.Any(option => option.Key == "encrypted") == true),
            Imported.Switch("internal", into.IsTrue(map["internal"])),
            Imported.Named("labels", Labels(map)),
        ]);
    }

    private void Service(MapEntry entry, MapNode file, MapNode? networks)
    {
        var map = (MapNode)entry.Value;
        if (map.Text("network_mode") is { } mode && mode != "bridge")
        {
            into.Note(map["network_mode"]!.Place, $"service '{entry.Key}' sets network_mode ({mode}), so it cannot join an overlay network",
                "the service is not imported; to import it, remove network_mode");
            return;
        }
        foreach (var (key, instead) in NotCarried)
        {
            if (map[key] is { } value)
                into.Note(value.Place, $"setting '{key}' of service '{entry.Key}' is not imported", instead);
        }
        var ports = ComposePorts.Of(map, into, out var isHost);
        var name = into.Name("services", entry.Key, underscores: true);
        var isFirst = true;
        foreach (var (network, aliases) in NetworksOf(map))
        {
            var on = NameOf(network, networks?.Map(network), file);
            into.Add("services", name,
            [
                new("network", on),
                // A port is published once, whichever networks the service is on.
                Imported.Several("ports", isFirst ? ports : ports.Select(port => port.Split(':')[^1])),
                Imported.One("endpoint-mode", map.Map("deploy")?.Text("endpoint_mode") == "dnsrr" ? "dnsrr" : null),
                Imported.One("publish-mode", isHost && isFirst ? "host" : null),
                Imported.Several("aliases",
                    aliases.Concat(map.Text("hostname") is { } host && !host.Contains('.', StringComparison.Ordinal) ? [host] : [])
                        .Select(alias => alias.ToLowerInvariant()).Where(alias => alias != name)),
                .. ContainerCheck.Of(map.Map("healthcheck"), into),
                Imported.Named("labels", Labels(map.Map("deploy"))),
            ]);
            isFirst = false;
        }
    }

    private static List<(string Name, IEnumerable<string> Aliases)> NetworksOf(MapNode service) =>
        service.Text("network_mode") is { } mode && mode != "bridge" ? [] : service["networks"] switch
        {
            MapNode map =>
                [.. map.Entries.Select(
                    entry =>
                        (entry.Key, ((entry.Value as MapNode)?.List("aliases") ?? []).OfType<TextNode>().Select(alias => alias.Text)))],
            ListNode list => [.. list.Items.OfType<TextNode>().Select(name => (name.Text, Enumerable.Empty<string>()))],
            _ => [(Default, [])],
        };

    /// <summary>As compose names it: its own name, else the project's in front of the key.</summary>
    private string NameOf(string key, MapNode? network, MapNode file) =>
        into.Name("networks", network?.Text("name")
            ?? (network?.Map("external")?.Text("name")) ?? (key == Default ? file.Text("name") ?? Default : key));

    /// <summary>A section, or a list of <c>KEY=VALUE</c>.</summary>
    private static Dictionary<string, string> Labels(MapNode? of)
    {
        var labels = new Dictionary<string, string>();
        foreach (var entry in of?.Map("labels")?.Entries ?? [])
            labels[entry.Key] = entry.Value is TextNode { IsNothing: false, Text: var text } ? text : "";
        foreach (var text in of?["labels"] is ListNode list ? list.Items.OfType<TextNode>() : [])
            labels[text.Text.Split('=', 2)[0]] = text.Text.Split('=', 2) is [_, var value] ? value : "";
        return labels;
    }
}
