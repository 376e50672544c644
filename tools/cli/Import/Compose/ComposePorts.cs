using System.Net;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Reads a Compose service's <c>ports</c>, in short and long syntax, and its <c>expose</c>.</summary>
internal static class ComposePorts
{
    /// <summary>Of two entries for the same mapping, the later one counts.</summary>
    public static List<SourcePort> Published(MapNode service, List<Problem> problems) =>
    [
        .. service.List("ports").Select(entry => Parse(entry, problems)).OfType<SourcePort>()
            .GroupBy(port => (port.Address ?? "0.0.0.0", port.Published, port.TargetSpec)).Select(same => same.Last()),
    ];

    /// <summary>Single TCP and UDP ports, which get SRV records. All other ports are reachable without being listed.</summary>
    public static List<string> Exposed(MapNode service, Imported into)
    {
        var ports = new List<string>();
        foreach (var (place, text, _) in service.List("expose").OfType<TextNode>())
        {
            if (Short(place, text) is not { } port)
                into.Note(place, $"'{text}' is not a port, so it is not imported", "write PORT or PORT/PROTOCOL");
            else if (port is { Published: null, Target.Count: 1, Protocol: "tcp" or "udp" })
                ports.Add(port.TargetSpec);
        }
        return ports;
    }

    private static SourcePort? Parse(FileNode entry, List<Problem> problems)
    {
        var port = entry is MapNode map
            ? Create(map.Place, map.Text("host_ip") ?? "", map.Text("published") ?? "", map.Text("target"), map.Text("protocol") ?? "")
            : Short(entry.Place, ((TextNode)entry).Text);
        if (port is not null)
            return port with { IsHostMode = (entry as MapNode)?.Text("mode")?.ToLowerInvariant() == "host" };
        problems.Add(new Problem(entry.Place, $"{(entry is TextNode text ? $"'{text.Text}'" : "this entry")} is not a valid port mapping",
            "write [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL], such as 8080:80, with ports from 1 to 65535 and ranges of equal length"));
        return null;
    }

    /// <summary><c>[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]</c>. An IPv6 address may come without brackets.</summary>
    private static SourcePort? Short(Place place, string text)
    {
        var parts = text.Split(':');
        var (target, protocol) = parts[^1].Split('/', 2) is [var number, var name] ? (number, name) : (parts[^1], "");
        return Create(place, string.Join(':', parts.SkipLast(2)), parts.Length > 1 ? parts[^2] : "", target, protocol);
    }

    private static SourcePort? Create(Place place, string address, string published, string? target, string protocol)
    {
        address = address is ['[', .. var inner, ']'] ? inner : address;
        protocol = protocol.Length == 0 ? "tcp" : protocol.ToLowerInvariant();
        var outside = PortRange.Parse(published);
        // The runtime's parser also takes "80" for an address.
        var isAddress = IPAddress.TryParse(address, out var parsed) && (address.Contains(':') || parsed.ToString() == address);
        return PortRange.Parse(target) is { } inside && protocol is "tcp" or "udp" or "sctp" && (address.Length == 0 || isAddress)
            && (outside is { } range ? inside.Count == 1 || inside.Count == range.Count : published is "" or "0")
            ? new SourcePort(place, parsed?.ToString(), outside, inside, protocol)
            : null;
    }
}
