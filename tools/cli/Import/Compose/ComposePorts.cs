using OverlayNet.Contracts;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Published ports of a compose service, short and long, as ours are written.</summary>
internal static class ComposePorts
{
    /// <param name="isHost">Set when one of them is in mode host.</param>
    public static List<string> Of(MapNode service, Imported notes, out bool isHost)
    {
        var ports = new List<string>();
        isHost = false;
        foreach (var port in service.List("ports"))
        {
            switch (port)
            {
                case TextNode text:
                    ports.AddRange(Short(text, notes));
                    break;
                case MapNode map when map.Text("target") is { } target:
                    isHost |= map.Text("mode") == "host";
                    HostAddress(map.Place, map.Text("host_ip"), notes);
                    ports.AddRange(Pair(map.Place, map.Text("published") ?? "", target, map.Text("protocol") ?? "tcp", notes));
                    break;
                default:
                    notes.Note(port.Place, "this entry is not a valid port mapping", "write '8080:80', or 'target' and 'published'");
                    break;
            }
        }
        // What others on the network reach without being published.
        foreach (var port in service.List("expose").OfType<TextNode>())
        {
            var (number, protocol) = Protocol(port.Text);
            if (ports.TrueForAll(own => own.Split(':')[^1] != number + protocol))
                ports.AddRange(Pair(port.Place, "", number, protocol.TrimStart('/') is { Length: > 0 } named ? named : "tcp", notes));
        }
        return [.. ports.Distinct()];
    }

    /// <summary><c>[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]</c>, each port perhaps a range.</summary>
    private static IEnumerable<string> Short(TextNode port, Imported notes)
    {
        var (text, protocol) = Protocol(port.Text);
        var target = text[(text.LastIndexOf(':') + 1)..];
        var rest = text.Length == target.Length ? "" : text[..(text.Length - target.Length - 1)];
        // An IPv6 address has colons of its own, and brackets around it.
        var published = rest[(rest.LastIndexOf(':') + 1)..];
        HostAddress(port.Place, rest.Length > published.Length ? rest[..(rest.Length - published.Length - 1)] : null, notes);
        return Pair(port.Place, published, target, protocol.TrimStart('/') is { Length: > 0 } named ? named : "tcp", notes);
    }

    private static IEnumerable<string> Pair(Place place, string published, string target, string protocol, Imported notes)
    {
        if (protocol is not ("tcp" or "udp"))
        {
            notes.Note(place, $"services support only tcp and udp, not {protocol}", "remove this port");
            return [];
        }
        var suffix = protocol == "udp" ? "/udp" : "";
        var (outside, inside) = (Range(published), Range(target));
        if (inside.Count == 0 || (published.Length > 0 && outside.Count == 0))
        {
            notes.Note(place, $"'{published}:{target}' is not a valid port mapping", "use the form '8080:80'");
            return [];
        }
        if (outside.Count > inside.Count && inside.Count == 1)
        {
            notes.Note(place, $"choosing a free port from the range {published} is not supported",
                $"port {Text.Number(outside[0])} is published instead");
            outside = outside[..1];
        }
        if (outside.Count > 0 && outside.Count != inside.Count)
        {
            notes.Note(place, $"port ranges {published} and {target} differ in length", "use ranges of the same length");
            return [];
        }
        return inside.Select((port, at) => $"{(outside.Count > 0 ? $"{Text.Number(outside[at])}:" : "")}{Text.Number(port)}{suffix}");
    }

    private static void HostAddress(Place place, string? address, Imported notes)
    {
        if (address is not (null or "" or "0.0.0.0" or "[::]" or "::"))
            notes.Note(place, $"published ports listen on every address of every node, not only on {address}",
                "remove the published port, or restrict access with the host firewall");
    }

    private static (string Text, string Protocol) Protocol(string text) =>
        text.LastIndexOf('/') is var slash and >= 0
            ? (text[..slash], text[slash..].ToLowerInvariant() is "/tcp" ? "" : text[slash..].ToLowerInvariant())
            : (text, "");

    private static List<int> Range(string text)
    {
        var ends = text.Split('-');
        return ends.Length <= 2 && PortSyntax.Number(ends[0]) is { } first && PortSyntax.Number(ends[^1]) is { } last && last >= first
            ? [.. Enumerable.Range(first, last - first + 1)]
            : [];
    }
}
