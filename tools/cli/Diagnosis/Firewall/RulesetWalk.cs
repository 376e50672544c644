using System.Globalization;
using System.Net;
using System.Text.Json;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// Leads a packet through rules and finds the one that stops it. Pure. Says so only where it is sure: a rule with a match that
/// cannot be decided from the packet and the listing (a limit, a mark, an extension of iptables) counts as not matching, and one
/// that would accept by such a match keeps a chain's policy from being blamed.
/// </summary>
internal static class RulesetWalk
{
    /// <summary>
    /// The hooks of a packet for this host, of one from it, and of one that it passes on, in the order of the way. What is behind
    /// forwarding sees addresses that translation has changed, so it is left out there.
    /// </summary>
    public static readonly string[] Incoming = ["ingress", "prerouting", "input"], Outgoing = ["output", "postrouting", "egress"],
        Forwarded = ["ingress", "prerouting", "forward"];

    private const int DeepestJump = 16;

    private enum Outcome
    {
        /// <summary>The end of the chain, or a return.</summary>
        Through,
        Accepted,
        Stopped,
    }

    /// <summary>The first rule of the hooks that stops the packet; null: none surely does.</summary>
    /// <param name="hooks">In nft's words, in the order in which the packet passes them: prerouting, input, ...</param>
    public static Refusal? Stops(Ruleset ruleset, FilteredPacket packet, params IEnumerable<string> hooks)
    {
        foreach (var hook in hooks)
        {
            // What one base chain accepts, the next may still drop.
            foreach (var chain in ruleset.Hooked(hook, packet))
            {
                var walk = new Walk(ruleset, packet);
                var outcome = walk.Pass(chain, 0);
                if (outcome == Outcome.Stopped)
                    return walk.Refusal! with { Frontend = ruleset.FrontendOf(chain) };
                if (outcome == Outcome.Through && chain.DropsByPolicy && !walk.Unsure)
                    return new Refusal(chain.Family, chain.Table, chain.Name, null, "policy drop", chain.Legacy)
                    {
                        IsCatchAll = true,
                        Frontend = ruleset.FrontendOf(chain),
                    };
            }
        }
        return null;
    }

    private sealed class Walk(Ruleset ruleset, FilteredPacket packet)
    {
        public Refusal? Refusal { get; private set; }

        /// <summary>Some rule may have accepted it.</summary>
        public bool Unsure { get; private set; }

        public Outcome Pass(Ruleset.Chain chain, int depth)
        {
            var mayHavePassed = false;
            foreach (var rule in chain.Rules)
            {
                bool? matches = true;
                foreach (var expression in rule.Expressions.EnumerateArray())
                {
                    if (matches == false)
                        break;
                    var statement = expression.EnumerateObject().First();
                    switch (statement.Name)
                    {
                        case "match":
                            matches = And(matches, Matches(rule, statement.Value));
                            break;
                        // Like a policy, a chain's last resort is blamed only if nothing before it may have let the packet pass.
                        case "drop" or "reject" when mayHavePassed && rule.IsCatchAll:
                            return Outcome.Through;
                        case "drop" or "reject":
                            if (matches == true)
                                return Stop(rule);
                            break;
                        case "accept":
                            if (matches == true)
                                return Outcome.Accepted;
                            Unsure = mayHavePassed = true;
                            break;
                        case "return":
                            if (matches == true)
                                return Outcome.Through;
                            Unsure = mayHavePassed = true;
                            break;
                        case "jump" or "goto":
                            if (Follow(chain, statement, matches, depth) is { } end)
                                return end;
                            break;
                        case "xt" when Target(statement.Value) is "DROP" or "REJECT":
                            if (matches == true)
                                return Stop(rule);
                            break;
                        case "xt" when Target(statement.Value) is null:
                            matches = And(matches, null);
                            break;
                        case "vmap" when matches != false && Verdict(rule, statement.Value) is { } verdict:
                            if (Follow(chain, rule, verdict, matches, depth) is { } outcome)
                                return outcome;
                            break;
                        case "limit" or "vmap" or "queue":
                            Unsure = true;
                            matches = And(matches, null);
                            break;
                    }
                }
            }
            return Outcome.Through;
        }

        /// <summary>Does what a verdict map says of the packet.</summary>
        /// <returns>Null: go on in this chain.</returns>
        private Outcome? Follow(Ruleset.Chain chain, Ruleset.Rule rule, JsonProperty verdict, bool? matches, int depth)
        {
            if (verdict.Name is "jump" or "goto")
                return Follow(chain, verdict, matches, depth);
            if (matches == true)
                return verdict.Name switch { "drop" => Stop(rule), "accept" => Outcome.Accepted, "return" => Outcome.Through, _ => null };
            Unsure |= verdict.Name is "accept" or "return";
            return null;
        }

        /// <summary>What a verdict map has for the packet: <c>continue</c> where it has nothing; null: it cannot be decided.</summary>
        private JsonProperty? Verdict(Ruleset.Rule rule, JsonElement map)
        {
            var data = map.GetProperty("data");
            var elements = data.ValueKind == JsonValueKind.String ? ruleset.Set(rule.Family, rule.Table, data.GetString()!.TrimStart('@'))
                : data.ValueKind == JsonValueKind.Object && data.TryGetProperty("set", out var own) ? own : null;
            if (elements is not { ValueKind: JsonValueKind.Array } pairs)
                return null;
            foreach (var pair in pairs.EnumerateArray())
            {
                if (pair.ValueKind != JsonValueKind.Array || pair.GetArrayLength() != 2 || pair[1].ValueKind != JsonValueKind.Object)
                    return null;
                var matches = Holds(rule, map.GetProperty("key"), pair[0]);
                if (matches is null)
                    return null;
                if (matches == true)
                    return pair[1].EnumerateObject().First();
            }
            return Continue;
        }

        private static JsonProperty Continue { get; } = JsonDocument.Parse("""{"continue":null}""").RootElement.EnumerateObject().First();

        /// <summary>Null: go on in this chain.</summary>
        private Outcome? Follow(Ruleset.Chain chain, JsonProperty statement, bool? matches, int depth)
        {
            if (depth >= DeepestJump || ruleset.Find(chain, statement.Value.GetProperty("target").GetString()!) is not { } target)
                return null;
            if (matches is null)
            {
                // It may go there and be accepted.
                Unsure = true;
                return null;
            }
            var outcome = Pass(target, depth + 1);
            return outcome != Outcome.Through || statement.Name == "goto" ? outcome : null;
        }

        private Outcome Stop(Ruleset.Rule rule)
        {
            Refusal = new Refusal(rule.Family, rule.Table, rule.Chain, rule.Handle, rule.ToString(), rule.Legacy is not null)
            {
                IsCatchAll = rule.IsCatchAll,
            };
            return Outcome.Stopped;
        }

        private static string? Target(JsonElement xt) =>
            xt.ValueKind == JsonValueKind.Object && xt.GetProperty("type").GetString() == "target"
                ? xt.GetProperty("name").GetString()
                : null;

        private static bool? And(bool? one, bool? two) => one == false || two == false ? false : one is null || two is null ? null : true;

        private bool? Matches(Ruleset.Rule rule, JsonElement match)
        {
            var equal = Holds(rule, match.GetProperty("left"), match.GetProperty("right"));
            return match.GetProperty("op").GetString() switch
            {
                "==" or "in" => equal,
                "!=" => !equal,
                _ => null,
            };
        }

        /// <summary>Whether what the packet has at <paramref name="left"/> is <paramref name="right"/>, or in it; null: it cannot be
        /// decided.</summary>
        private bool? Holds(Ruleset.Rule rule, JsonElement left, JsonElement right)
        {
            if (right.ValueKind == JsonValueKind.String && right.GetString()!.StartsWith('@'))
                return ruleset.Set(rule.Family, rule.Table, right.GetString()![1..]) is { } elements ? Holds(rule, left, elements) : null;
            if (right.ValueKind == JsonValueKind.Array)
                return right.EnumerateArray().Select(one => Holds(rule, left, one)).Aggregate((bool?)false, Or);
            if (right.ValueKind == JsonValueKind.Object)
            {
                var part = right.EnumerateObject().First();
                // With a time-out, a counter or a comment an element is an object of its own.
                if (part.Name == "elem" && part.Value.ValueKind == JsonValueKind.Object && part.Value.TryGetProperty("val", out var bare))
                    return Holds(rule, left, bare);
                if (part.Name == "set")
                    return Holds(rule, left, part.Value);
                if (part.Name == "concat" && left.ValueKind == JsonValueKind.Object
                    && left.TryGetProperty("concat", out var fields) && fields.GetArrayLength() == part.Value.GetArrayLength())
                    return fields.EnumerateArray().Zip(part.Value.EnumerateArray(), (field, value) => Holds(rule, field, value))
                        .Aggregate((bool?)true, And);
            }
            return Value(left) is { } has ? Is(has, right) : null;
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
                    "nfproto" or "protocol" => packet.IPv6 ? "ipv6" : "ipv4",
                    "iifname" or "iif" => packet.Input,
                    "oifname" or "oif" => packet.Output,
                    _ => null,
                },
                "ct" when part.Value.GetProperty("key").GetString() == "state" => packet.State,
                "ct" when part.Value.GetProperty("key").GetString() == "status" => packet.Translated ? "dnat" : "",
                "fib" when part.Value.GetProperty("result").GetString() == "type" && part.Value.TryGetProperty("flags", out var flags)
                    && flags.ToString().Trim('[', ']', '"', ' ') == "daddr" => packet.DestinationType,
                _ => null,
            };
        }

        private bool IsTransport(string header) => header switch
        {
            "tcp" => packet.Protocol == FilteredPacket.Tcp,
            "udp" => packet.Protocol == FilteredPacket.Udp,
            _ => packet.Protocol is FilteredPacket.Tcp or FilteredPacket.Udp,
        };

        private static bool? Is(string value, JsonElement right)
        {
            switch (right.ValueKind)
            {
                case JsonValueKind.Number:
                    return value == right.GetRawText();
                case JsonValueKind.String:
                    var text = right.GetString()!;
                    return text.EndsWith('*')
                        ? value.StartsWith(text[..^1], StringComparison.Ordinal)
                        : value == text || value == ProtocolNumber(text) || SameAddress(value, text);
                case JsonValueKind.Object:
                    break;
                default:
                    return null;
            }
            var part = right.EnumerateObject().First();
            switch (part.Name)
            {
                case "range" when part.Value[0].ValueKind == JsonValueKind.String:
                    return IPAddress.TryParse(value, out var at) && IPAddress.TryParse(part.Value[0].GetString(), out var first)
                        && IPAddress.TryParse(part.Value[1].GetString(), out var last)
                        ? Between(at, first, last) : value.Length == 0 ? false : null;
                case "range":
                    return long.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
                        && part.Value[0].TryGetInt64(out var from) && part.Value[1].TryGetInt64(out var to)
                        ? number >= from && number <= to
                        : null;
                case "prefix":
                    return value.Length == 0 ? false
                        : IPAddress.TryParse(value, out var address)
                            && IPNetwork.TryParse(
                                string.Create(CultureInfo.InvariantCulture,
                                    $"{part.Value.GetProperty("addr").GetString()}/{part.Value.GetProperty("len").GetInt32()}"),
                                    out var prefix)
                            ? prefix.Contains(address)
                            : null;
                default:
                    return null;
            }
        }

        private static bool? Or(bool? one, bool? two) => one == true || two == true ? true : one is null || two is null ? null : false;

        private static bool Between(IPAddress address, IPAddress first, IPAddress last) => address.AddressFamily == first.AddressFamily
            && address.GetAddressBytes().AsSpan().SequenceCompareTo(first.GetAddressBytes()) >= 0
            && address.GetAddressBytes().AsSpan().SequenceCompareTo(last.GetAddressBytes()) <= 0;

        private static bool SameAddress(string one, string two) =>
            IPAddress.TryParse(one, out var a) && IPAddress.TryParse(two, out var b) && a.Equals(b);

        private static string? ProtocolNumber(string name) => name switch
        {
            "icmp" => "1",
            "tcp" => "6",
            "udp" => "17",
            "ipv6-icmp" or "icmpv6" => "58",
            "vrrp" => "112",
            _ => null,
        };
    }
}
