using System.Globalization;
using System.Text.Json;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>The rules of one network namespace, as <c>nft -j list ruleset</c> gives them; iptables-nft's are among them, and those of the
/// older tables are added.</summary>
internal sealed class Ruleset
{
    private readonly List<Chain> _chains = [];

    // Positions in _chains.
    private readonly Dictionary<(string Family, string Table, string Name, bool Legacy), int> _byName = [];
    private readonly List<int> _hooked = [];

    // Named sets and maps; a map's elements are pairs.
    private readonly Dictionary<(string Family, string Table, string Name), JsonElement> _sets = [];
    private readonly HashSet<(string Family, string Table, string Name)> _dynamic = [];

    /// <summary>False: nft was not asked or failed, so the host may have rules that are missing here.</summary>
    public bool HasNftListing { get; private init; }

    /// <exception cref="JsonException">It is not what libnftables-json(5) describes.</exception>
    public static Ruleset Parse(string json)
    {
        var ruleset = new Ruleset { HasNftListing = true };
        using var document = JsonDocument.Parse(json);
        var rules = new List<Rule>();
        foreach (var item in document.RootElement.GetProperty("nftables").EnumerateArray())
        {
            if (item.TryGetProperty("chain", out var chain))
            {
                ruleset.Add(new Chain(
                    Text(chain, "family"), Text(chain, "table"), Text(chain, "name"), chain.TryGetProperty("hook", out var hook)
                        ? hook.GetString()
                        : null,
                    chain.TryGetProperty("prio", out var priority) && priority.TryGetInt32(out var number) ? number : 0,
                    chain.TryGetProperty("policy", out var policy) && policy.GetString() == "drop", [])
                { Devices = chain.TryGetProperty("dev", out var device) ? Names(device) : [] }, []);
            }
            else if ((item.TryGetProperty("set", out var set) || item.TryGetProperty("map", out set))
                && set.TryGetProperty("name", out var name))
            {
                // Without elements the listing has no such member.
                ruleset._sets[(Text(set, "family"), Text(set, "table"), name.GetString()!)] = set.TryGetProperty("elem", out var elements)
                    ? elements.Clone()
                    : EmptySet;
                if (set.TryGetProperty("timeout", out _)
                    || (set.TryGetProperty("flags", out var flags) && Names(flags).Any(flag => flag is "timeout" or "dynamic")))
                    ruleset._dynamic.Add((Text(set, "family"), Text(set, "table"), name.GetString()!));
            }
            else if (item.TryGetProperty("rule", out var rule))
            {
                rules.Add(new Rule(Text(rule, "family"), Text(rule, "table"), Text(rule, "chain"), rule.GetProperty("handle").GetInt64(),
                    Statements(rule.GetProperty("expr")))
                { Comment = rule.TryGetProperty("comment", out var comment) ? comment.GetString() : null });
                // Some versions of nft leave out the flag of a set that rules fill.
                foreach (var expression in rule.GetProperty("expr").EnumerateArray())
                {
                    if (expression.ValueKind == JsonValueKind.Object && expression.TryGetProperty("set", out var update))
                        ruleset._dynamic.Add((Text(rule, "family"), Text(rule, "table"), Text(update, "set").TrimStart('@')));
                }
            }
        }
        foreach (var rule in rules)
            ruleset.Find(rule.Family, rule.Table, rule.Chain, legacy: false)?.Rules.Add(rule);
        return ruleset;
    }

    /// <summary>nft lists a statement that has no JSON form, such as a map's update, as text. This makes it an object too.</summary>
    private static JsonElement Statements(JsonElement listed)
    {
        if (listed.EnumerateArray().All(statement => statement.ValueKind == JsonValueKind.Object))
            return listed.Clone();
        var statements = listed.EnumerateArray()
            .Select(one => one.ValueKind == JsonValueKind.Object ? one.GetRawText() : $"{{\"text\":{one.GetRawText()}}}");
        using var document = JsonDocument.Parse($"[{string.Join(',', statements)}]");
        return document.RootElement.Clone();
    }

    /// <summary>Whether parsing or evaluating failed because the JSON does not have nft's structure.</summary>
    public static bool IsMalformed(Exception e) =>
        e is JsonException or KeyNotFoundException or InvalidOperationException or FormatException or IndexOutOfRangeException;

    /// <summary>Reads them with the programs nft and iptables-legacy-save.</summary>
    /// <returns>Null where there is no nft, or it cannot list them, and there are no older tables.</returns>
    public static Ruleset? Read(NetworkNamespace netns)
    {
        var ruleset = ReadNft(netns);
        foreach (var family in new[] { "ip", "ip6" })
        {
            if (ruleset?._chains.Exists(chain => chain.Family == family && chain.Rules.Exists(rule => rule.HasExtension)) == true)
                ruleset.TakeExtensions(family, IptablesSave.Nft(netns, family == "ip6") ?? "");
        }
        foreach (var (chain, rules) in LegacyTables.Read(netns))
        {
            ruleset ??= new Ruleset();
            ruleset.Add(chain, rules);
        }
        return ruleset;
    }

    /// <summary>Takes the rules that use iptables' extensions from iptables' own listing: nft's does not say what they match.</summary>
    internal void TakeExtensions(string family, string saved)
    {
        foreach (var (listed, rules) in LegacyTables.Parse(family, saved))
        {
            if (Find(listed with { Legacy = false }, listed.Name) is not { } chain || chain.Rules.Count != rules.Count)
                continue;
            for (var i = 0; i < rules.Count; i++)
            {
                if (chain.Rules[i].HasExtension)
                    chain.Rules[i] = chain.Rules[i] with { Expressions = rules[i].Expressions, Listed = rules[i].Legacy };
            }
        }
    }

    /// <summary>The program that writes a chain's table, if it is one that has its own commands: ufw or firewalld.</summary>
    public string? FrontendOf(Chain chain) => chain.Table == "firewalld" ? "firewalld"
        : _chains.Exists(other => (other.Family, other.Table) == (chain.Family, chain.Table)
            && other.Name is "ufw-user-input" or "ufw6-user-input")
            ? "ufw"
            : null;

    /// <summary>The base chains of a hook that come from an nftables.conf: not ours, iptables' or firewalld's.</summary>
    public IEnumerable<Chain> OperatorChains(string hook) =>
        _chains.Where(chain => chain is { Family: "inet" or "ip" or "ip6", Legacy: false }
        && chain.Hook == hook && !chain.Name.Equals(hook.ToUpperInvariant(), StringComparison.Ordinal) && FrontendOf(chain) is null
        && !IsOurTable(chain.Table));

    public void Add(Chain chain, IEnumerable<Rule> rules)
    {
        chain.Rules.AddRange(rules);
        _byName.TryAdd((chain.Family, chain.Table, chain.Name, chain.Legacy), _chains.Count);
        if (chain.Hook is not null)
            _hooked.Add(_chains.Count);
        _chains.Add(chain);
    }

    private static Ruleset? ReadNft(NetworkNamespace netns)
    {
        try
        {
            return netns.Run(() =>
            {
                if (List("-j", "list", "ruleset") is not { } json)
                    return null;
                var ruleset = Parse(json);
                // Some versions of nft leave the interfaces of a hook out of the JSON.
                if (ruleset._chains.Any(chain => chain.Hook is "ingress" or "egress" && chain.Devices.Count == 0)
                    && List("list", "ruleset") is { } text)
                    ruleset.TakeDevices(text);
                return ruleset;
            });
        }
        catch (Exception e) when (e is (IOException and not KernelException) or JsonException or KeyNotFoundException)
        {
            return null;
        }
    }

    /// <summary>Takes the interfaces of ingress and egress hooks out of nft's own language.</summary>
    internal void TakeDevices(string listing)
    {
        string family = "", table = "", chain = "";
        foreach (var line in listing.Split('\n', StringSplitOptions.TrimEntries))
        {
            switch (line.Split(' '))
            {
                case ["table", var named, var name, "{"]:
                    (family, table) = (named, name);
                    break;
                case ["chain", var name, "{"]:
                    chain = name;
                    break;
                case ["type", _, "hook", "ingress" or "egress", "device" or "devices", ..]:
                    var names = line[(line.IndexOf("device", StringComparison.Ordinal) + "device".Length)..line.IndexOf(" priority",
                        StringComparison.Ordinal)];
                    var at = _chains.FindIndex(known => known.Family == family && known.Table == table && known.Name == chain);
                    if (at >= 0)
                        _chains[at] = _chains[at] with
                        {
                            Devices = names.TrimStart('s').Split([' ', '"', '=', '{', '}', ','], StringSplitOptions.RemoveEmptyEntries)
                        };
                    break;
            }
        }
    }

    private static string? List(params string[] arguments) =>
        Launcher.Run(Tool.Nft, arguments) is { ExitCode: 0 } result ? result.Output : null;

    /// <summary>Base chains of a hook that a packet passes, in the order it passes them.</summary>
    public IEnumerable<Chain> Hooked(string hook, FilteredPacket packet) => _hooked.Select(at => _chains[at])
        .Where(chain => chain.Hook == hook && (hook is "ingress" or "egress"
            // These belong to an interface, in family netdev or inet.
            ? chain.Devices.Contains((hook == "ingress" ? packet.Input : packet.Output) ?? "")
            : chain.Family == "inet" || chain.Family == (packet.IPv6 ? "ip6" : "ip")))
        .OrderBy(chain => chain.Priority);

    /// <summary>The elements of a named set or map of a table; null: the listing has none of that name.</summary>
    public JsonElement? Set(string family, string table, string name) =>
        _sets.TryGetValue((family, table, name), out var elements) ? elements : null;

    /// <summary>Whether rules add elements to a set, or its elements expire.</summary>
    public bool IsDynamic(string family, string table, string name) => _dynamic.Contains((family, table, name));

    /// <summary>Whether a chain has a rule with a statement.</summary>
    public bool Has(string family, string table, string chain, string statement) => _chains
        .Where(one => one.Family == family && one.Table == table && one.Name == chain)
        .SelectMany(one => one.Rules).Any(
            rule => rule.Expressions.EnumerateArray().Any(expression => expression.TryGetProperty(statement, out _)));

    public Chain? Find(Chain from, string name) => Find(from.Family, from.Table, name, from.Legacy);

    public Chain? Find(string family, string table, string name, bool legacy) =>
        _byName.TryGetValue((family, table, name, legacy), out var at) ? _chains[at] : null;

    public IEnumerable<Rule> OperatorRules => _chains.Where(chain => !IsOurTable(chain.Table)).SelectMany(chain => chain.Rules);

    public static bool IsOurTable(string name) => name.StartsWith("overlaynet", StringComparison.Ordinal);

    private static JsonElement EmptySet { get; } = JsonDocument.Parse("[]").RootElement;

    private static string[] Names(JsonElement names) => names.ValueKind == JsonValueKind.Array
        ? [.. names.EnumerateArray().Select(name => name.GetString() ?? "")]
        : [names.GetString() ?? ""];

    private static string Text(JsonElement element, string name) => element.GetProperty(name).GetString() ?? "";

    /// <param name="Hook">Null: only reached by a jump.</param>
    internal sealed record Chain(string Family, string Table, string Name, string? Hook, int Priority, bool DropsByPolicy, List<Rule> Rules)
    {
        /// <summary>Of the older tables.</summary>
        public bool Legacy { get; init; }

        /// <summary>Interfaces whose packets it sees, at the hooks ingress and egress.</summary>
        public IReadOnlyList<string> Devices { get; init; } = [];
    }

    internal sealed record Rule(string Family, string Table, string Chain, long Handle, JsonElement Expressions)
    {
        /// <summary>Of the older tables: its specification, in iptables' words.</summary>
        public string? Legacy { get; init; }

        /// <summary>Of iptables-nft: its specification, in iptables' words.</summary>
        public string? Listed { get; init; }

        public string? Comment { get; init; }

        /// <summary>The daemon has added it to one of iptables' chains.</summary>
        public bool IsOurs => Comment?.StartsWith("overlaynet-", StringComparison.Ordinal) == true
            || (Legacy ?? Listed)?.Contains("--comment \"overlaynet-", StringComparison.Ordinal) == true;

        public bool HasExtension => Statements.Contains("xt");

        /// <summary>It drops or rejects every packet that gets to it.</summary>
        public bool IsCatchAll => Statements.Any(name => name is "drop" or "reject")
            && Statements.All(name => name is "drop" or "reject" or "counter" or "log");

        public IEnumerable<string> Statements =>
            Expressions.EnumerateArray().Select(expression => expression.EnumerateObject().First().Name);

        public override string ToString() =>
            Legacy ?? Listed ?? string.Join(' ', Expressions.EnumerateArray().Select(Words).Where(words => words.Length > 0));

        private static string Words(JsonElement expression)
        {
            var statement = expression.EnumerateObject().First();
            return statement.Name switch
            {
                "match" =>
                    $"{Side(statement.Value.GetProperty("left"))} {(statement.Value.GetProperty("op").GetString() is var op && op is "==" or "in" ? "" : op + " ")}{Side(statement.Value.GetProperty("right"))}",
                "counter" => "counter",
                "vmap" => $"{Side(statement.Value.GetProperty("key"))} vmap {Side(statement.Value.GetProperty("data"))}",
                "jump" or "goto" => $"{statement.Name} {statement.Value.GetProperty("target").GetString()}",
                "xt" => statement.Value.ValueKind == JsonValueKind.Object
                    ? $"{statement.Value.GetProperty("type").GetString()} {statement.Value.GetProperty("name").GetString()}"
                    : "xt",
                _ => statement.Name,
            };
        }

        private static string Side(JsonElement side)
        {
            switch (side.ValueKind)
            {
                case JsonValueKind.String:
                    return side.GetString()!;
                case JsonValueKind.Array:
                    return string.Join(',', side.EnumerateArray().Select(Side));
                case JsonValueKind.Object:
                    break;
                default:
                    return side.GetRawText();
            }
            var part = side.EnumerateObject().First();
            return part.Name switch
            {
                "payload" when part.Value.TryGetProperty("protocol", out var protocol) =>
                    $"{protocol.GetString()} {part.Value.GetProperty("field").GetString()}",
                "concat" => string.Join(" . ", part.Value.EnumerateArray().Select(Side)),
                "meta" or "ct" => $"{part.Name} {part.Value.GetProperty("key").GetString()}",
                "set" => $"{{ {string.Join(", ", part.Value.EnumerateArray().Select(Side))} }}",
                "range" => $"{Side(part.Value[0])}-{Side(part.Value[1])}",
                "prefix" => string.Create(CultureInfo.InvariantCulture,
                    $"{Side(part.Value.GetProperty("addr"))}/{part.Value.GetProperty("len").GetInt32()}"),
                _ => part.Name,
            };
        }
    }
}
