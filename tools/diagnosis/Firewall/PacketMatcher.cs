using System.Globalization;
using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>Evaluates the matches of rules (libnftables-json(5)) for one packet. A null result means that it cannot be decided.</summary>
internal sealed class PacketMatcher(Ruleset ruleset, FilteredPacket packet)
{
    private const int DontFragment = 0x4000;

    /// <inheritdoc cref="FirewallProbe.IsReply"/>
    public bool IsReply { get; init; }

    /// <summary>False: the question is about later packets, so a set whose elements come and go decides nothing.</summary>
    public bool TrustsDynamicSets { get; init; } = true;

    /// <summary>Every result so far also holds for the client addresses from the packet's up to this one.</summary>
    public UInt128 LastEquivalentClient { get; private set; } = packet.IPv6 ? UInt128.MaxValue : uint.MaxValue;

    /// <summary>How many values it has compared.</summary>
    public int Comparisons { get; private set; }

    /// <summary>What a verdict map has for the packet: <c>continue</c> where it has nothing; null: it cannot be decided.</summary>
    public JsonProperty? Verdict(Ruleset.Rule rule, JsonElement map)
    {
        if (Entries(rule, map) is not { } entries)
            return null;
        foreach (var (key, verdict) in entries)
        {
            if (Holds(rule, map.GetProperty("key"), key) is var matches && matches != false)
                return matches is null ? null : verdict;
        }
        return Continue;
    }

    /// <summary>The content of a verdict map; null: it is not known.</summary>
    public List<(JsonElement Key, JsonProperty Verdict)>? Entries(Ruleset.Rule rule, JsonElement map)
    {
        var data = map.GetProperty("data");
        var elements = data.ValueKind == JsonValueKind.String ? Set(rule, data.GetString()!.TrimStart('@'))
            : data.ValueKind == JsonValueKind.Object && data.TryGetProperty("set", out var own) ? own : null;
        return elements is { ValueKind: JsonValueKind.Array } pairs && pairs.EnumerateArray().All(
            pair => pair.ValueKind == JsonValueKind.Array && pair.GetArrayLength() == 2 && pair[1].ValueKind == JsonValueKind.Object)
            ? [.. pairs.EnumerateArray().Select(pair => (pair[0], pair[1].EnumerateObject().First()))]
            : null;
    }

    private JsonElement? Set(Ruleset.Rule rule, string name) =>
        TrustsDynamicSets || !ruleset.IsDynamic(rule.Family, rule.Table, name) ? ruleset.Set(rule.Family, rule.Table, name) : null;

    private static JsonProperty Continue { get; } = JsonDocument.Parse("""{"continue":null}""").RootElement.EnumerateObject().First();

    /// <summary>The name of an iptables target; null: the extension is a match.</summary>
    public static string? Target(JsonElement xt) =>
        xt.ValueKind == JsonValueKind.Object && xt.GetProperty("type").GetString() == "target"
            ? xt.GetProperty("name").GetString()
            : null;

    public static bool? And(bool? one, bool? two) => one == false || two == false ? false : one is null || two is null ? null : true;

    public bool? Matches(Ruleset.Rule rule, JsonElement match)
    {
        var (left, right, op) = (match.GetProperty("left"), match.GetProperty("right"), match.GetProperty("op").GetString());
        // A match on a header that the packet lacks fails, even if it is negated.
        if (LacksHeader(left))
            return false;
        if (TcpFlagMatch.Of(left, isFirst: packet.State == "new") is { } flags)
            return TcpFlagMatch.Compare(flags, op, right);
        return op switch
        {
            "==" or "in" => Holds(rule, left, right),
            "!=" => !Holds(rule, left, right),
            _ when NumberOf(Value(left)) is { } has && NumberOf(right.GetRawText()) is { } limit =>
                op switch { "<" => has < limit, "<=" => has <= limit, ">" => has > limit, ">=" => has >= limit, _ => null },
            _ => null,
        };
    }

    private bool LacksHeader(JsonElement left) => left.ValueKind == JsonValueKind.Object && left.EnumerateObject().First() is var part
        && part.Name switch
        {
            "concat" or "&" => part.Value.EnumerateArray().Any(LacksHeader),
            "payload" => Value(left) == "",
            "exthdr" => part.Value.TryGetProperty("field", out _),
            _ => false,
        };

    /// <summary>Whether what the packet has at <paramref name="left"/> is <paramref name="right"/>, or in it; null: it cannot be
    /// decided.</summary>
    private bool? Holds(Ruleset.Rule rule, JsonElement left, JsonElement right)
    {
        if (right.ValueKind == JsonValueKind.String && right.GetString()!.StartsWith('@'))
            return Set(rule, right.GetString()![1..]) is { } elements ? Holds(left, elements) : null;
        return Holds(left, right);
    }

    private bool? Holds(JsonElement left, JsonElement right)
    {
        if (right.ValueKind == JsonValueKind.Array)
            return right.EnumerateArray().Select(one => Holds(left, one)).Aggregate((bool?)false, Or);
        if (right.ValueKind == JsonValueKind.Object)
        {
            var part = right.EnumerateObject().First();
            // With a time-out, a counter or a comment an element is an object of its own.
            if (part.Name == "elem" && part.Value.ValueKind == JsonValueKind.Object && part.Value.TryGetProperty("val", out var bare))
                return Holds(left, bare);
            if (part.Name == "set")
                return Holds(left, part.Value);
            if (part.Name == "concat" && left.ValueKind == JsonValueKind.Object
                && left.TryGetProperty("concat", out var fields) && fields.GetArrayLength() == part.Value.GetArrayLength())
                return fields.EnumerateArray().Zip(part.Value.EnumerateArray(), Holds).Aggregate((bool?)true, And);
        }
        Comparisons++;
        if (Value(left) is not { } has)
            return null;
        return (has.Length > 0 && left.TryGetProperty("payload", out var payload) ? payload.GetProperty("field").GetString() : null) switch
        {
            "saddr" => Contains(right, packet.Source, isClient: !IsReply),
            "daddr" => Contains(right, packet.Destination, isClient: IsReply),
            // The name of a port.
            "sport" or "dport" when right.ValueKind == JsonValueKind.String => null,
            _ => Is(has, right),
        };
    }

    private bool? Contains(JsonElement range, IPAddress address, bool isClient)
    {
        if (NumberRanges.Parse(range, packet.Destination.AddressFamily) is not var (first, last))
            return null;
        var number = Prefixes.ToNumber(address);
        if (isClient && number <= last)
            LastEquivalentClient = UInt128.Min(LastEquivalentClient, number < first ? first - 1 : last);
        return number >= first && number <= last;
    }

    /// <summary>What the packet has there: text for names and addresses, "" where the header is not in it; null: unknown.</summary>
    private string? Value(JsonElement left)
    {
        if (left.ValueKind != JsonValueKind.Object)
            return null;
        var part = left.EnumerateObject().First();
        if (part.Name == "payload" && part.Value.TryGetProperty("protocol", out var header))
        {
            var field = part.Value.GetProperty("field").GetString();
            return (header.GetString(), field) switch
            {
                ("tcp" or "udp" or "th", "dport" or "sport") =>
                    IsTransport(header.GetString()!) ? Text.Number(field == "dport" ? packet.DestinationPort : packet.SourcePort) : "",
                ({ } name, _) when ProtocolNumber(name) is { } number && number != Text.Number(packet.Protocol) => "",
                ("ip", _) when packet.IPv6 => "",
                ("ip6", _) when !packet.IPv6 => "",
                (_, "saddr") when header.GetString() is "ip" or "ip6" => packet.Source.ToString(),
                (_, "daddr") when header.GetString() is "ip" or "ip6" => packet.Destination.ToString(),
                ("ip", "protocol") or ("ip6", "nexthdr") => Text.Number(packet.Protocol),
                _ => null,
            };
        }
        return part.Name switch
        {
            "meta" => part.Value.GetProperty("key").GetString() switch
            {
                "l4proto" => Text.Number(packet.Protocol),
                "nfproto" => packet.IPv6 ? "ipv6" : "ipv4",
                "protocol" => packet.IPv6 ? "ip6" : "ip",
                "pkttype" => packet.DestinationType == "multicast" ? "multicast" : "host",
                "iifname" or "iif" => packet.Input,
                "oifname" or "oif" => packet.Output,
                _ => null,
            },
            // The packet is no fragment, but may have the flag "don't fragment".
            "&" when part.Value[0].TryGetProperty("payload", out var masked) && masked.TryGetProperty("field", out var name)
                && name.ValueEquals("frag-off") && NumberOf(part.Value[1].GetRawText()) < DontFragment => "0",
            "ct" when part.Value.GetProperty("key").GetString() == "state" => packet.State,
            "ct" when part.Value.GetProperty("key").GetString() == "status" => packet.Translated ? "dnat" : "",
            "fib" when part.Value.GetProperty("result").GetString() == "type" && part.Value.TryGetProperty("flags", out var flags) =>
                flags.ToString().Trim('[', ']', '"', ' ') switch
                {
                    "daddr" => packet.DestinationType,
                    "saddr" when packet.Output is null => "unicast",
                    _ => null,
                },
            _ => null,
        };
    }

    private bool IsTransport(string header) => header switch
    {
        "tcp" => packet.Protocol == FilteredPacket.Tcp,
        "udp" => packet.Protocol == FilteredPacket.Udp,
        _ => packet.Protocol is FilteredPacket.Tcp or FilteredPacket.Udp,
    };

    private static bool? Is(string value, JsonElement right) => right.ValueKind switch
    {
        JsonValueKind.Number => value == right.GetRawText() ? true : value.All(char.IsAsciiDigit) ? false : null,
        JsonValueKind.String when right.GetString() is [.. var start, '*'] => value.StartsWith(start, StringComparison.Ordinal),
        JsonValueKind.String => value == right.GetString() || value == ProtocolNumber(right.GetString()!),
        _ when value.Length == 0 => false,
        JsonValueKind.Object when right.TryGetProperty("range", out var ends) && NumberOf(value) is { } number
            && NumberOf(ends[0].GetRawText()) is { } from && NumberOf(ends[1].GetRawText()) is { } to => number >= from && number <= to,
        _ => null,
    };

    private static long? NumberOf(string? text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number) ? number : null;

    private static bool? Or(bool? one, bool? two) => one == true || two == true ? true : one is null || two is null ? null : false;

    private static string? ProtocolNumber(string name) => name switch
    {
        "icmp" => "1",
        "tcp" => "6",
        "udp" => "17",
        "ipv6-icmp" or "icmpv6" => "58",
        "vrrp" => "112",
        "sctp" => "132",
        _ => null,
    };
}
