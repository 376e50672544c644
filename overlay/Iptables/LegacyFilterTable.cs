using System.Globalization;
using System.Text;
using OverlayNet.Kernel;

namespace OverlayNet.Overlay.Iptables;

/// <summary>The filter table of iptables-legacy, which only its own tools can read and change.</summary>
internal static class LegacyFilterTable
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(10);

    /// <returns>Null: nobody uses it, or its tools are not installed.</returns>
    internal static FilterTable? Read(NetworkNamespace host, bool ipv6) =>
        IptablesSave.Legacy(host, ipv6, FilterTable.Name) is { } saved ? Parse(saved) : null;

    /// <param name="saved">The filter table in the format of iptables-save(8).</param>
    internal static FilterTable Parse(string saved)
    {
        var chains = new Dictionary<string, List<FilterRule>>();
        var dropsByPolicy = false;
        foreach (var line in saved.Split('\n', StringSplitOptions.TrimEntries))
        {
            if (line.StartsWith(':') && line[1..].Split(' ') is [var name, var policy, ..])
            {
                chains[name] = [];
                dropsByPolicy |= (name, policy) == (FilterTable.Forward, "DROP");
            }
            else if (line.Split(' ', 3) is ["-A", var chain, var arguments] && chains.TryGetValue(chain, out var rules))
            {
                rules.Add(Parse(IptablesSave.Words(arguments), chains.ContainsKey) with { Arguments = arguments });
            }
        }
        return new FilterTable(dropsByPolicy, chains);
    }

    /// <exception cref="IOException">The tool refused; nothing was changed.</exception>
    internal static void Write(NetworkNamespace host, bool ipv6, FilterTable table, FilterChange change)
    {
        var tool = ipv6 ? Tool.Ip6tablesLegacyRestore : Tool.IptablesLegacyRestore;
        var result = host.Run(() => Launcher.Run(tool, ["--noflush", "--wait", "5"], Timeout, Script(table, change)));
        if (result.ExitCode != 0)
            throw new IOException($"{tool.Name} failed: {result.Error.Trim()}");
    }

    private static string Script(FilterTable table, FilterChange change)
    {
        var script = new StringBuilder($"*{FilterTable.Name}\n");
        var chains = table.Chains.ToDictionary(chain => chain.Key, chain => chain.Value.ToList<object>());
        // By arguments: a rule number could be the operator's rule by now.
        foreach (var (chain, rule) in change.Deleted)
        {
            chains[chain].Remove(rule);
            script.Append(CultureInfo.InvariantCulture, $"-D {chain} {rule.Arguments}\n");
        }
        foreach (var (chain, before, rule) in change.Inserted)
        {
            var index = before is null ? chains[chain].Count : chains[chain].FindIndex(other => ReferenceEquals(other, before));
            chains[chain].Insert(index, rule);
            var (option, target) = (rule.Inbound ? "-o" : "-i", rule.Returns ? "RETURN" : "ACCEPT");
            script.Append(CultureInfo.InvariantCulture,
                $"-I {chain} {index + 1} {option} {rule.Links}+ -m comment --comment \"{rule.Comment}\" -j {target}\n");
        }
        return script.Append("COMMIT\n").ToString();
    }

    private static FilterRule Parse(List<string> words, Func<string, bool> isChain)
    {
        var rule = new FilterRule(RuleMatch.Everything, RuleTarget.Other);
        for (var i = 0; i + 1 < words.Count; i++)
        {
            var (option, value, negated) = (words[i], words[i + 1], i > 0 && words[i - 1] == "!");
            // iptables-save prints the target and its options last.
            if (option is "-j" or "-g")
                return rule with { Target = TargetOf(option, value, isChain), Chain = isChain(value) ? value : null };
            var match = (option, value) switch
            {
                ("-m", "comment") or ("--comment", _) => RuleMatch.Everything,
                ("-m", "limit") or ("--limit" or "--limit-burst", _) => RuleMatch.Rate,
                ("-p", _) => RuleMatch.Protocol,
                _ => RuleMatch.Specific,
            };
            rule = rule with
            {
                Match = match > rule.Match ? match : rule.Match,
                Comment = option == "--comment" ? value : rule.Comment,
                Input = option == "-i" && !negated ? value : rule.Input,
                Output = option == "-o" && !negated ? value : rule.Output,
            };
            if (match != RuleMatch.Specific)
                i++;
        }
        return rule;
    }

    private static RuleTarget TargetOf(string option, string target, Func<string, bool> isChain) => target switch
    {
        "ACCEPT" => RuleTarget.Accept,
        "DROP" => RuleTarget.Drop,
        "REJECT" => RuleTarget.Reject,
        "RETURN" => RuleTarget.Return,
        "LOG" or "NFLOG" => RuleTarget.Log,
        _ when isChain(target) => option == "-g" ? RuleTarget.Goto : RuleTarget.Jump,
        _ => RuleTarget.Other,
    };
}
