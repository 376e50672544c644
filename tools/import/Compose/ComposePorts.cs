using System.Globalization;
using System.Net;
using System.Text.RegularExpressions;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Reads a Compose service's <c>ports</c>, in short and long syntax, and its <c>expose</c>.</summary>
internal static partial class ComposePorts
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
        foreach (var (place, text) in service.List("expose").OfType<TextNode>().Select(node => (node.Place, TextOf(node))))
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
            ? Create(map.Place, map.Text("host_ip") ?? "", TextOf(map["published"]), TextOf(map["target"]), map.Text("protocol") ?? "")
            : Short(entry.Place, TextOf(entry));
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
        var outside = SourcePortRange.Parse(published);
        // The runtime's parser also takes "80" for an address.
        var isAddress = IPAddress.TryParse(address, out var parsed) && (address.Contains(':') || parsed.ToString() == address);
        return SourcePortRange.Parse(target) is { } inside && protocol is "tcp" or "udp" or "sctp" && (address.Length == 0 || isAddress)
            && (outside is { } range ? inside.Count == 1 || inside.Count == range.Count : published is "" or "0")
            ? new SourcePort(place, parsed?.ToString(), outside, inside, protocol)
            : null;
    }

    /// <summary>Without quotes, Compose's YAML parser reads 0x50, 0120, 0o120, 8_0 and 80.0 as the number 80.</summary>
    private static string TextOf(FileNode? node)
    {
        if (node is not TextNode { IsQuoted: false, Text: [not '_', ..] text }
            || Number().Match(text.Replace("_", "", StringComparison.Ordinal)) is not { Success: true, Groups: var groups })
            return (node as TextNode)?.Text ?? "";
        var (digits, radix) = groups[1].Success ? (groups[1], 16) : groups[2].Success ? (groups[2], 8) : (groups[3], 10);
        return Convert.ToInt32(digits.Value, radix).ToString(CultureInfo.InvariantCulture);
    }

    [GeneratedRegex(@"^\+?(?:0[xX]([0-9a-fA-F]{1,7})|0[oO]?([0-7]{1,9})|([0-9]{1,9})(?:\.0*)?)$")]
    private static partial Regex Number();
}
