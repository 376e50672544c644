using System.Text.Json.Nodes;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>
/// Rules of the older packet filter (<c>ip_tables</c>, which <c>iptables-legacy</c> writes and <c>nft</c> does not show), as
/// <c>iptables-legacy-save</c> prints them, in the form in which <see cref="RulesetWalk"/> reads nftables' rules.
/// </summary>
internal static class LegacyTables
{
    private const int FragmentOffsetMask = 0x1fff;

    // Priorities of the tables' hooks (linux/netfilter_ipv4.h, enum nf_ip_hook_priorities).
    private static readonly Dictionary<string, int> Priorities = new()
    {
        ["raw"] = -300,
        ["mangle"] = -150,
        ["nat"] = -100,
        ["filter"] = 0,
        ["security"] = 50,
    };

    // Matches that say no more than the options that come with them.
    private static readonly HashSet<string> Plain =
        ["udp", "tcp", "multiport", "comment", "conntrack", "state", "addrtype", "iprange", "pkttype", "rt"];

    /// <summary>Of both families; empty where the kernel has no such tables.</summary>
    public static IEnumerable<(Ruleset.Chain Chain, IReadOnlyList<Ruleset.Rule> Rules)> Read(NetworkNamespace netns)
    {
        foreach (var family in new[] { "ip", "ip6" })
        {
            foreach (var chain in Parse(family, IptablesSave.Legacy(netns, family == "ip6") ?? ""))
                yield return chain;
        }
    }

    /// <summary>Pure.</summary>
    /// <param name="family">ip or ip6.</param>
    /// <param name="saved">What <c>iptables-save</c> prints (iptables-save(8)).</param>
    public static IEnumerable<(Ruleset.Chain Chain, IReadOnlyList<Ruleset.Rule> Rules)> Parse(string family, string saved)
    {
        var table = "";
        var chains = new List<Ruleset.Chain>();
        var rules = new List<Ruleset.Rule>();
        foreach (var line in saved.Split('\n', StringSplitOptions.TrimEntries))
        {
            if (line.StartsWith('*'))
            {
                table = line[1..];
            }
            else if (line.StartsWith(':') && line[1..].Split(' ') is [var name, var policy, ..]
                && Priorities.TryGetValue(table, out var priority))
            {
                // A chain of somebody's own has no policy, and no hook.
                var isBase = policy != "-";
                chains.Add(new Ruleset.Chain(family, table, name, isBase ? name.ToLowerInvariant() : null, priority, policy == "DROP",
                    [])
                { Legacy = true });
            }
            else if (line.StartsWith("-A ", StringComparison.Ordinal)
                && Priorities.ContainsKey(table) && IptablesSave.Words(line) is [_, var chain, .. var specification])
            {
                rules.Add(new Ruleset.Rule(family, table, chain, 0, Expressions(family, specification))
                {
                    Legacy = line[(line.IndexOf(chain, StringComparison.Ordinal) + chain.Length)..].TrimStart()
                });
            }
        }
        var byChain = rules.ToLookup(rule => (rule.Table, rule.Chain));
        return chains.Select(chain => (chain, (IReadOnlyList<Ruleset.Rule>)[.. byChain[(chain.Table, chain.Name)]]));
    }

    private static System.Text.Json.JsonElement Expressions(string family, IReadOnlyList<string> words)
    {
        var expressions = new JsonArray();
        void Take(JsonNode expression) => expressions.Add(expression);
        var negated = false;
        JsonNode? verdict = null;
        for (var i = 0; i < words.Count; i++)
        {
            string Value() => i + 1 < words.Count ? words[++i] : "";
            switch (words[i])
            {
                case "!":
                    negated = true;
                    continue;
                case "-s" or "--source":
                    Take(Match(Payload(family, "saddr"), Prefix(Value()), negated));
                    break;
                case "-d" or "--destination":
                    Take(Match(Payload(family, "daddr"), Prefix(Value()), negated));
                    break;
                case "-p" or "--protocol":
                    if (Value().ToLowerInvariant() is not ("all" or "0") and var protocol)
                        Take(Match(Meta("l4proto"), protocol, negated));
                    break;
                case "--src-range":
                    Take(Match(Payload(family, "saddr"), Range(Value()), negated));
                    break;
                case "--dst-range":
                    Take(Match(Payload(family, "daddr"), Range(Value()), negated));
                    break;
                case "--pkt-type":
                    Take(Match(Meta("pkttype"), Value().Replace("unicast", "host", StringComparison.Ordinal), negated));
                    break;
                case "--tcp-flags":
                    Take(Flags(Value(), Value(), negated));
                    break;
                case "--syn":
                    Take(Flags("FIN,SYN,RST,ACK", "SYN", negated));
                    break;
                case "-f" or "--fragment":
                    Take(Match(new JsonObject { ["&"] = new JsonArray(Payload("ip", "frag-off"), FragmentOffsetMask) }, 0, !negated));
                    break;
                case "--rt-type":
                    Take(Match(new JsonObject { ["exthdr"] = new JsonObject { ["name"] = "rt", ["field"] = "type" } }, Value(), negated));
                    break;
                case "-i" or "--in-interface":
                    Take(Match(Meta("iifname"), Interface(Value()), negated));
                    break;
                case "-o" or "--out-interface":
                    Take(Match(Meta("oifname"), Interface(Value()), negated));
                    break;
                case "--dport" or "--dports" or "--destination-port" or "--destination-ports":
                    Take(Match(Payload("th", "dport"), Ports(Value()), negated));
                    break;
                case "--sport" or "--sports" or "--source-port" or "--source-ports":
                    Take(Match(Payload("th", "sport"), Ports(Value()), negated));
                    break;
                case "--ctstate" or "--state":
                    Take(Match(new JsonObject { ["ct"] = new JsonObject { ["key"] = "state" } },
                        Set(Value().ToLowerInvariant().Split(',').Select(state => (JsonNode)state)), negated));
                    break;
                case "--dst-type" or "--src-type":
                    var address = words[i] == "--dst-type" ? "daddr" : "saddr";
                    Take(Match(new JsonObject { ["fib"] = new JsonObject { ["result"] = "type", ["flags"] = new JsonArray(address) } },
                        Set(Value().ToLowerInvariant().Split(',').Select(type => (JsonNode)type)), negated));
                    break;
                case "-m" or "--match" when i + 1 < words.Count && Plain.Contains(words[i + 1]):
                case "--comment" or "--reject-with":
                    i++;
                    break;
                case "-j" or "--jump":
                    verdict = Verdict(Value(), "jump");
                    break;
                case "-g" or "--goto":
                    verdict = Verdict(Value(), "goto");
                    break;
                case "--notrack":
                    verdict = Verdict("NOTRACK", "jump");
                    break;
                default:
                    // A match that cannot be decided from the packet alone, before or after the target. Targets with such options
                    // give no verdict, or an unknown one.
                    Take(new JsonObject { ["xt"] = new JsonObject { ["type"] = "match", ["name"] = words[i] } });
                    while (i + 1 < words.Count && !words[i + 1].StartsWith('-') && words[i + 1] != "!")
                        i++;
                    break;
            }
            negated = false;
        }
        if (verdict is not null)
            Take(verdict);
        return System.Text.Json.JsonDocument.Parse(expressions.ToJsonString()).RootElement;
    }

    private static JsonObject? Verdict(string target, string way) => target switch
    {
        "DROP" => new JsonObject { ["drop"] = null },
        "REJECT" => new JsonObject { ["reject"] = null },
        "ACCEPT" => new JsonObject { ["accept"] = null },
        "RETURN" => new JsonObject { ["return"] = null },
        "NFQUEUE" or "QUEUE" => new JsonObject { ["queue"] = null },
        "NOTRACK" => new JsonObject { ["notrack"] = null },
        // Targets that let the packet go on.
        "LOG" or "NFLOG" or "MARK" or "CONNMARK" or "TRACE" or "CT" or "TCPMSS" or "CLASSIFY" or "DSCP" or "TOS" or "TTL"
            or "HL" or "SET" or "CHECKSUM" or "AUDIT" => null,
        _ => new JsonObject { [way] = new JsonObject { ["target"] = target } },
    };

    private static JsonObject Match(JsonObject left, JsonNode right, bool negated) =>
        new() { ["match"] = new JsonObject { ["op"] = negated ? "!=" : "==", ["left"] = left, ["right"] = right } };

    private static JsonObject Flags(string mask, string set, bool negated) =>
        Match(new JsonObject { ["&"] = new JsonArray(Payload("tcp", "flags"), Names(mask)) }, Names(set), negated);

    private static JsonArray Names(string list) => new([.. list.ToLowerInvariant().Split(',').Select(name => (JsonNode)name)]);

    private static JsonNode Range(string text) =>
        text.Split('-') is [var first, var last] ? new JsonObject { ["range"] = new JsonArray(first, last) } : text;

    private static JsonObject Payload(string protocol, string field) =>
        new() { ["payload"] = new JsonObject { ["protocol"] = protocol, ["field"] = field } };

    private static JsonObject Meta(string key) => new() { ["meta"] = new JsonObject { ["key"] = key } };

    private static JsonObject Set(IEnumerable<JsonNode> members) => new() { ["set"] = new JsonArray([.. members]) };

    private static string Interface(string name) => name.EndsWith('+') ? name[..^1] + "*" : name;

    private static JsonNode Prefix(string text) => text.Split('/') is [var address, var length] && int.TryParse(length, out var bits)
        ? new JsonObject { ["prefix"] = new JsonObject { ["addr"] = address, ["len"] = bits } }
        : text;

    private static JsonObject Ports(string text) => Set(text.Split(',').Select(part => part.Split(':') is [var from, var to]
        ? new JsonObject { ["range"] = new JsonArray(Port(from, 0), Port(to, ushort.MaxValue)) }
        : Port(part, 0)));

    private static JsonNode Port(string text, int omitted) =>
        text.Length == 0 ? omitted : int.TryParse(text, out var port) ? port : (JsonNode)text;
}
