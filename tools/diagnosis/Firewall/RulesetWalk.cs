using System.Text.Json;
using static OverlayNet.Tools.Diagnosis.Firewall.PacketMatcher;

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

    public const int MaxDepth = 16;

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

    /// <summary>As <see cref="Stops"/>, for a finding about traffic that no probe can test.</summary>
    public static Refusal? Predict(Ruleset? ruleset, FilteredPacket packet, params IEnumerable<string> hooks) =>
        ruleset is not null && Stops(ruleset, packet, hooks) is { } refusal && !Ruleset.IsOurTable(refusal.Table)
            ? refusal with { IsPredicted = true }
            : null;

    /// <summary>The index of the rule of one chain that stops the packet, itself or by a jump; null: none surely does.</summary>
    public static int? StopsAt(Ruleset ruleset, FilteredPacket packet, Ruleset.Chain chain) =>
        new Walk(ruleset, packet) is var walk && walk.Pass(chain, 0) == Outcome.Stopped ? chain.Rules.IndexOf(walk.TopRule!) : null;

    private sealed class Walk(Ruleset ruleset, FilteredPacket packet)
    {
        private readonly PacketMatcher _matcher = new(ruleset, packet);

        public Refusal? Refusal { get; private set; }

        /// <summary>The rule of the first chain that the walk is at.</summary>
        public Ruleset.Rule? TopRule { get; private set; }

        /// <summary>Some rule may have accepted it.</summary>
        public bool Unsure { get; private set; }

        public Outcome Pass(Ruleset.Chain chain, int depth)
        {
            var mayHavePassed = false;
            foreach (var rule in chain.Rules)
            {
                TopRule = depth == 0 ? rule : TopRule;
                bool? matches = true;
                foreach (var expression in rule.Expressions.EnumerateArray())
                {
                    if (matches == false)
                        break;
                    var statement = expression.EnumerateObject().First();
                    switch (statement.Name)
                    {
                        case "match":
                            matches = And(matches, _matcher.Matches(rule, statement.Value));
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
                        case "vmap" when matches != false && _matcher.Verdict(rule, statement.Value) is { } verdict:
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

        /// <summary>Null: go on in this chain.</summary>
        private Outcome? Follow(Ruleset.Chain chain, JsonProperty statement, bool? matches, int depth)
        {
            if (depth >= MaxDepth || ruleset.Find(chain, statement.Value.GetProperty("target").GetString()!) is not { } target)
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
    }
}
