using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Swarm;

/// <summary>Swarm's overlay networks and services, as its API and <c>docker inspect</c> show them.</summary>
internal sealed class SwarmImport(Imported into)
{
    private readonly List<MapNode> _networks = [], _services = [];

    /// <param name="answer">A list of networks or services, or one of them.</param>
    public void Read(FileNode answer)
    {
        foreach (var item in (answer is ListNode list ? list.Items : [answer]).OfType<MapNode>())
        {
            if (item.Map("Spec")?.Map("TaskTemplate") is not null)
                _services.Add(item);
            else if (item.Text("Name") is not null && item["IPAM"] is not null)
                _networks.Add(item);
            else
                into.Note(item.Place, "this JSON object is neither a network nor a service",
                    "pass the output of 'docker network inspect' and 'docker service inspect'");
        }
    }

    public void Finish()
    {
        var wanted = _services.SelectMany(service => Attachments(service)).Select(attachment => attachment.Text("Target")).ToHashSet();
        foreach (var network in _networks.Where(network => network.Text("Driver") == "overlay" && !into.IsTrue(network["Ingress"])))
            Network(network);
        foreach (var service in _services)
            Service(service);
        foreach (var missing in wanted.Where(id => id is not null && _networks.TrueForAll(network => !Is(network, id))))
            into.Note(_services[0].Place, $"the network {missing} is missing from the input",
                "add the output of 'docker network inspect' for that network");
    }

    private void Network(MapNode network)
    {
        var pools = (network.Map("IPAM")?.List("Config") ?? []).OfType<MapNode>().ToList();
        MapNode? Pool(bool isSix) => pools.Find(pool => pool.Text("Subnet")?.Contains(':', StringComparison.Ordinal) == isSix);
        var options = network.Map("Options");
        if (Pool(false)?.Text("Subnet") is { } subnet)
            into.Note(network.Place, $"OverlayNet cannot use subnet {subnet} while Swarm uses it",
                $"choose another subnet for '{into.Name("networks", network.Text("Name")!)}', or remove Swarm's network first");
        into.Add("networks", into.Name("networks", network.Text("Name")!),
        [
            Imported.One("subnet", Pool(false)?.Text("Subnet")),
            Imported.One("subnet6", Pool(true)?.Text("Subnet")),
            Imported.One("ip-range", Pool(false)?.Text("IPRange")),
            Imported.One("gateway", Pool(false)?.Text("Gateway")),
            Imported.One("gateway6", Pool(true)?.Text("Gateway")),
            Imported.One("mtu", options?.Text("com.docker.network.driver.mtu")),
            Imported.Switch("encrypted", options?.Entries.Any(option => option.Key == "encrypted") == true),
            Imported.Switch("internal", into.IsTrue(network["Internal"])),
            Imported.Named("labels", Labels(network)),
        ]);
    }

    private void Service(MapNode service)
    {
        var spec = service.Map("Spec")!;
        var name = spec.Text("Name") ?? service.Text("ID") ?? "service";
        var attachments = Attachments(service);
        var endpoint = spec.Map("EndpointSpec");
        var ports = (endpoint?.List("Ports") ?? []).OfType<MapNode>().ToList();
        if (attachments.Count == 0)
        {
            into.Note(service.Place, $"'{name}' is attached only to Swarm's ingress network",
                "the service is imported into the network 'lan'");
            if (into.Objects.TrueForAll(item => item is not { Section: "networks", Name: "lan" }))
                into.Add("networks", "lan", []);
            attachments = [new MapNode(service.Place, [])];
        }
        var isFirst = true;
        foreach (var attachment in attachments)
        {
            var network = attachment.Text("Target") is { } id
                ? into.Name("networks", _networks.Find(network => Is(network, id))?.Text("Name") ?? id)
                : "lan";
            into.Add("services", into.Name("services", name, underscores: true),
            [
                new("network", network),
                Imported.Several("ports", ports.Select(port => Port(port, isFirst))),
                Imported.One("endpoint-mode", endpoint?.Text("Mode") == "dnsrr" ? "dnsrr" : null),
                Imported.One("publish-mode", isFirst && ports.Exists(port => port.Text("PublishMode") == "host") ? "host" : null),
                Imported.Several("aliases", attachment.List("Aliases").OfType<TextNode>().Select(alias => alias.Text.ToLowerInvariant())
                    .Where(alias => alias != name)),
                .. Health(spec),
                Imported.Named("labels", Labels(spec)),
            ]);
            isFirst = false;
        }
        if (spec.Map("Mode") is { } mode)
            into.Note(mode.Place, $"the containers of '{name}' are started by Swarm, and OverlayNet does not start containers",
                "start the containers with Compose, Nomad or systemd, and give them the label " +
                    $"'overlaynet.service={into.Name("services", name, underscores: true)}'");
    }

    private List<Setting?> Health(MapNode spec)
    {
        // Swarm counts nanoseconds.
        var check = spec.Map("TaskTemplate")?.Map("ContainerSpec")?.Map("Healthcheck");
        return check is null ? [] : ContainerCheck.Of(check with
        {
            Entries = [.. check.Entries.Select(entry => entry with
            {
                Key = entry.Key.ToLowerInvariant(),
                Value = entry.Key is "Interval" or "Timeout" && entry.Value is TextNode text
                    ? text with { Text = text.Text + "ns" }
                    : entry.Value,
            })],
        }, into);
    }

    private static string Port(MapNode port, bool isPublished) =>
        $"{(isPublished && port.Text("PublishedPort") is { } outside and not "0" ? $"{outside}:" : "")}{port.Text("TargetPort")}{(port.Text("Protocol") == "udp" ? "/udp" : "")}";

    private static List<MapNode> Attachments(MapNode service) =>
        [.. (service.Map("Spec")?.Map("TaskTemplate")?.List("Networks") is { Count: > 0 } tasks
            ? tasks
            : service.Map("Spec")?.List("Networks") ?? []).OfType<MapNode>()];

    private static bool Is(MapNode network, string reference) => network.Text("Id") == reference || network.Text("Name") == reference;

    private static Dictionary<string, string> Labels(MapNode of) =>
        (of.Map("Labels")?.Entries ?? []).Where(label => !label.Key.StartsWith("com.docker.", StringComparison.Ordinal))
            .ToDictionary(label => label.Key, label => (label.Value as TextNode)?.Text ?? "");
}
