using System.Buffers.Binary;
using System.Text;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Overlay.Iptables;

/// <summary>
/// The filter table of iptables-nft, by netlink. Our rules use only expressions that both iptables and nft can list and load again: one
/// other expression would make the whole table unusable to iptables.
/// </summary>
internal static class NftFilterTable
{
    // Attribute numbers of linux/netfilter/nf_tables.h and nf_tables_compat.h.
    private const ushort ExpressionName = 1, ExpressionData = 2, MetaKey = 2, CompareHow = 2, CompareData = 3, DataValue = 1,
        ImmediateData = 2, DataVerdict = 2, VerdictCode = 1, VerdictChain = 2, ExtensionName = 1, ExtensionInfo = 3,
        PayloadBase = 2, PayloadLength = 4;

    /// <returns>Null: there is no such table.</returns>
    internal static FilterTable? Read(NfTables kernel, NfFamily family)
    {
        var table = new NfTable(family, FilterTable.Name);
        if (!OwnedTable.Exists(kernel, table))
            return null;
        var chains = kernel.Chains(table).ConvertAll(info => info.Chain);
        var rules = kernel.Rules(table).ToLookup(rule => rule.Chain, Parse);
        return new FilterTable(
            chains.Exists(chain => chain is { Name: FilterTable.Forward, Hook: NfHook.Forward, Policy: NfVerdictCode.Drop }),
            chains.ToDictionary(chain => chain.Name, chain => rules[chain.Name].ToList()));
    }

    /// <param name="generation">Of the ruleset that the change was planned from.</param>
    /// <returns>False: somebody else has changed the ruleset since, and nothing was written.</returns>
    internal static bool TryWrite(NfTables kernel, NfFamily family, FilterChange change, uint generation)
    {
        var table = new NfTable(family, FilterTable.Name);
        return kernel.TryCommit(generation, (ref batch) =>
        {
            foreach (var (chain, rule) in change.Deleted)
                batch.DeleteRule(table, chain, rule.Handle);
            foreach (var (chain, before, rule) in change.Inserted)
            {
                var match = rule.Inbound ? new NfExpressions().MatchOutputPrefix(rule.Links) : new NfExpressions()
                    .MatchInputPrefix(rule.Links);
                batch.AddRule(table, chain, match.Counter().Verdict(rule.Returns ? NfVerdict.Return : NfVerdict.Accept), rule.Comment,
                    before?.Handle);
            }
        });
    }

    private static FilterRule Parse(NfRuleInfo info)
    {
        var rule = new FilterRule(RuleMatch.Everything, RuleTarget.Other) { Handle = info.Handle, Comment = info.Comment };
        NfMeta? loaded = null;
        foreach (var element in new NetlinkAttributes(info.Expressions))
        {
            var name = Text(Find(element.Payload, ExpressionName));
            var data = Find(element.Payload, ExpressionData);
            switch (name, name is "match" or "target" ? Text(Find(data, ExtensionName)) : "")
            {
                case ("counter", _):
                    break;
                case ("match", "comment"):
                    rule = rule with { Comment = Text(Find(data, ExtensionInfo)), HasCommentMatch = true };
                    break;
                case ("limit", _) or ("match", "limit"):
                    rule = Narrowed(rule, RuleMatch.Rate);
                    break;
                case ("log", _) or ("target", "LOG" or "NFLOG"):
                    rule = rule with { Target = RuleTarget.Log };
                    break;
                case ("reject", _) or ("target", "REJECT"):
                    rule = rule with { Target = RuleTarget.Reject };
                    break;
                case ("meta", _):
                    loaded = (NfMeta)Number(Find(data, MetaKey));
                    break;
                // The only single byte that iptables loads from the IP header is the protocol.
                case ("payload", _):
                    loaded = (NfPayloadBase)Number(Find(data, PayloadBase)) == NfPayloadBase.Network
                        && Number(Find(data, PayloadLength)) == 1
                        ? NfMeta.L4Protocol
                        : null;
                    break;
                case ("cmp", _):
                    rule = Compared(rule, (NfCompare)Number(Find(data, CompareHow)) == NfCompare.Equal ? loaded : null,
                        Find(Find(data, CompareData), DataValue));
                    break;
                case ("immediate", _) when Find(Find(data, ImmediateData), DataVerdict) is { IsEmpty: false } verdict:
                    rule = WithVerdict(rule, verdict);
                    break;
                default:
                    rule = Narrowed(rule, RuleMatch.Specific);
                    break;
            }
        }
        return rule;
    }

    private static FilterRule Compared(FilterRule rule, NfMeta? key, ReadOnlySpan<byte> value)
    {
        // A whole name includes its NUL.
        var link = Text(value) + (value.Contains((byte)0) ? "" : "+");
        return key switch
        {
            NfMeta.L4Protocol => Narrowed(rule, RuleMatch.Protocol),
            NfMeta.InputInterfaceName => rule with { Match = RuleMatch.Specific, Input = link },
            NfMeta.OutputInterfaceName => rule with { Match = RuleMatch.Specific, Output = link },
            _ => rule with { Match = RuleMatch.Specific },
        };
    }

    private static FilterRule WithVerdict(FilterRule rule, ReadOnlySpan<byte> verdict) => CodeOf(verdict) switch
    {
        NfVerdictCode.Accept => rule with { Target = RuleTarget.Accept },
        NfVerdictCode.Drop => rule with { Target = RuleTarget.Drop },
        NfVerdictCode.Return => rule with { Target = RuleTarget.Return },
        NfVerdictCode.Jump => rule with { Target = RuleTarget.Jump, Chain = Text(Find(verdict, VerdictChain)) },
        NfVerdictCode.Goto => rule with { Target = RuleTarget.Goto, Chain = Text(Find(verdict, VerdictChain)) },
        _ => rule,
    };

    private static NfVerdictCode CodeOf(ReadOnlySpan<byte> verdict) => (NfVerdictCode)Number(Find(verdict, VerdictCode));

    private static FilterRule Narrowed(FilterRule rule, RuleMatch match) => match > rule.Match ? rule with { Match = match } : rule;

    private static ReadOnlySpan<byte> Find(ReadOnlySpan<byte> attributes, ushort type)
    {
        foreach (var attribute in new NetlinkAttributes(attributes))
        {
            if (attribute.Type == type)
                return attribute.Payload;
        }
        return [];
    }

    private static int Number(ReadOnlySpan<byte> value) => value.Length == sizeof(int) ? BinaryPrimitives.ReadInt32BigEndian(value) : -1;

    private static string Text(ReadOnlySpan<byte> value) =>
        Encoding.UTF8.GetString(value.IndexOf((byte)0) is >= 0 and var end ? value[..end] : value);
}
