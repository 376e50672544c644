using System.Security.Cryptography;

namespace OverlayNet.Kernel.Netlink;

/// <summary>One element of a set or map, as a value.</summary>
/// <param name="Key">Hexadecimal.</param>
/// <param name="Data">Hexadecimal; empty in a set.</param>
public readonly record struct NfElement(string Set, string Key, string Data = "")
{
    public static NfElement Of(string set, ReadOnlySpan<byte> key, ReadOnlySpan<byte> data = default) =>
        new(set, Convert.ToHexString(key), Convert.ToHexString(data));
}

/// <summary>A rule of an <see cref="OwnedTable"/>.</summary>
/// <param name="Comment">What it is known by: a rule that changes its meaning needs another. Null: the table's comment speaks for
/// it.</param>
public sealed record OwnedRule(string Chain, NfExpressions Expressions, string? Comment = null)
{
    /// <summary>A rule that is known by what it does.</summary>
    /// <param name="description">For whoever reads the ruleset.</param>
    public static OwnedRule ByContent(string chain, NfExpressions expressions, string description = "") =>
        new(chain, expressions, $"{description} #{Convert.ToHexStringLower(SHA256.HashData(expressions.Written)[..6])}".TrimStart());
}

/// <summary>
/// A table of nftables that is all ours. Its chains and rules are compared by kind and comment; where they differ, as in a table of another
/// version, it is replaced as a whole in one transaction. What its sets hold can also change by itself.
/// </summary>
/// <remarks>
/// Two tables of ours write their batches themselves: the balancer's, whose maps are too large to be read each time, and the fence's, which
/// are three that must change together.
/// </remarks>
public sealed record OwnedTable(NfTable Table, string? Comment = null)
{
    private const int Tries = 5;

    // NFT_TABLE_F_DORMANT: the table sees no packets.
    private const uint Dormant = 1;

    public IReadOnlyList<NfSet> Sets { get; init; } = [];
    public IReadOnlyList<NfChain> Chains { get; init; } = [];

    /// <summary>In the order of each chain.</summary>
    public IReadOnlyList<OwnedRule> Rules { get; init; } = [];

    /// <summary>What the sets hold, where that goes with the table (<see cref="IsIn"/>, <see cref="Replace"/>).</summary>
    public IReadOnlyCollection<NfElement> Elements { get; init; } = [];

    /// <summary>This table with one more chain.</summary>
    /// <param name="rules">With their descriptions. A rule whose expressions change is replaced.</param>
    public OwnedTable With(NfChain chain, params IEnumerable<(string Comment, NfExpressions Expressions)> rules) =>
        this with
        {
            Chains = [.. Chains, chain],
            Rules = [.. Rules, .. rules.Select(rule => OwnedRule.ByContent(chain.Name, rule.Expressions, rule.Comment))],
        };

    public static bool Exists(NfTables kernel, NfTable table) => kernel.Tables(table.Family).Any(there => there.Table == table);

    /// <summary>Deletes a table if it is there.</summary>
    public static void Remove(NfTables kernel, NfTable table) => kernel.TryCommit(0, (ref batch) => batch.RemoveTable(table));

    /// <summary>Deletes a chain with its rules, if it is there.</summary>
    public static void RemoveChain(NfTables kernel, NfTable table, string chain)
    {
        // The kernel waits for an RCU grace period, about 10 ms, when it aborts a transaction.
        if (!kernel.HasChain(table, chain))
            return;
        try
        {
            kernel.TryCommit(0, (ref batch) => batch.DeleteChain(table, chain));
        }
        catch (NetlinkException e) when (e.Errno == Libc.ENOENT)
        {
            // It has just gone with its device.
        }
    }

    /// <summary>Adds these chains and rules to a table that has others.</summary>
    public void AddChains(NfTables kernel) => kernel.TryCommit(0, WriteChains);

    /// <summary>The table's elements in the kernel, without those of dynamic sets; null when it is missing or not this one.</summary>
    public HashSet<NfElement>? Read(NfTables kernel)
    {
        if (!kernel.Tables(Table.Family).Any(there => there.Table == Table && there.Comment == Comment && (there.Flags & Dormant) == 0))
            return null;
        var chains = kernel.Chains(Table).ToDictionary(there => there.Chain.Name, there => there.Chain);
        if (chains.Count != Chains.Count || !Chains.All(chain => chains.TryGetValue(chain.Name, out var there) && IsSameKind(chain, there)))
            return null;
        var rules = kernel.Rules(Table).ToLookup(rule => rule.Chain, rule => rule.Comment);
        var wanted = Rules.ToLookup(rule => rule.Chain, rule => rule.Comment);
        if (!Chains.All(chain => rules[chain.Name].SequenceEqual(wanted[chain.Name])))
            return null;
        if (Sets.Count == 0)
            return [];
        return kernel.Sets(Table).Select(set => (set.Set.Name, set.Set.Size)).ToHashSet()
            .SetEquals(Sets.Select(set => (set.Name, set.Size)))
            ? [.. Sets.Where(set => !set.Flags.HasFlag(NfSetFlags.Dynamic)).SelectMany(set => kernel.Elements(Table, set.Name),
                (set, element) => NfElement.Of(set.Name, element.Key, element.Data))]
            : null;
    }

    /// <summary>The kernel's table is this one, and holds <see cref="Elements"/>.</summary>
    public bool IsIn(NfTables kernel) => Read(kernel)?.SetEquals(Elements) == true;

    /// <summary>Makes the kernel's table this one, with <see cref="Elements"/> and nothing else in it.</summary>
    public void Replace(NfTables kernel) => Commit(kernel, 0, make: true, [.. Elements], []);

    /// <summary>
    /// Adds and deletes whole chains and <see cref="Elements"/>, and leaves the rest of the table and its counters alone.
    /// </summary>
    /// <returns>False: the table is missing or differs in more than that, so it has to be replaced.</returns>
    public bool TryUpdate(NfTables kernel)
    {
        var there = kernel.Chains(Table).Select(info => info.Chain.Name).ToHashSet();
        OwnedTable Part(bool isThere) => this with
        {
            Chains = [.. Chains.Where(chain => there.Contains(chain.Name) == isThere)],
            Rules = [.. Rules.Where(rule => there.Contains(rule.Chain) == isThere)],
        };
        try
        {
            foreach (var chain in there.Except(Chains.Select(chain => chain.Name)))
                RemoveChain(kernel, Table, chain);
            if (Part(isThere: true).Read(kernel) is not { } elements)
                return false;
            List<NfElement> added = [.. Elements.Except(elements)], deleted = [.. elements.Except(Elements)];
            if (added.Count + deleted.Count > 0)
                Change(kernel, added, deleted);
            if (Part(isThere: false) is { Chains.Count: > 0 } missing)
                missing.AddChains(kernel);
            return true;
        }
        catch (NetlinkException)
        {
            return false;
        }
    }

    /// <summary>Changes what the sets hold, without reading them.</summary>
    /// <exception cref="NetlinkException">The table, a set or an element to delete is missing; nothing was changed.</exception>
    public void Change(NfTables kernel, List<NfElement> added, List<NfElement> deleted) => Commit(kernel, 0, make: false, added, deleted);

    /// <summary>Makes the table hold what <paramref name="decide"/> wants, given what it holds; replaces it as a whole when it is not this
    /// one.</summary>
    /// <param name="decide">From the elements in the kernel (null: the table is missing or not this one) to those wanted.</param>
    /// <returns>The elements added and deleted, and whether the table itself was made.</returns>
    public (IReadOnlyList<NfElement> Added, IReadOnlyList<NfElement> Deleted, bool Made) Reconcile(
        NfTables kernel, Func<HashSet<NfElement>?, IReadOnlyCollection<NfElement>> decide, bool write)
    {
        for (var attempt = 1; ; attempt++)
        {
            var generation = kernel.Generation();
            var there = Read(kernel);
            var wanted = decide(there).ToHashSet();
            List<NfElement> added = [.. wanted.Where(element => there?.Contains(element) != true)];
            List<NfElement> deleted = there is null ? [] : [.. there.Where(element => !wanted.Contains(element))];
            if (!write || (added.Count + deleted.Count == 0 && there is not null)
                || Commit(kernel, generation, there is null, added, deleted))
                return (added, deleted, there is null);
            if (attempt == Tries)
                throw new IOException($"{Table} could not be changed: another program keeps changing the nftables ruleset");
        }
    }

    private static bool IsSameKind(NfChain a, NfChain b) =>
        a.Hook == b.Hook && (a.Hook is null || (a.Type == b.Type && a.Priority == b.Priority && a.Policy == b.Policy));

    /// <param name="generation">0: any.</param>
    private bool Commit(NfTables kernel, uint generation, bool make, List<NfElement> added, List<NfElement> deleted) =>
        kernel.TryCommit(generation, (ref batch) =>
        {
            if (make)
            {
                batch.RemoveTable(Table);
                batch.AddTable(Table, Comment);
                foreach (var set in Sets)
                    batch.AddSet(Table, set);
                WriteChains(ref batch);
            }
            // Deleting first: an element whose data changed has the same key. A run of one set's elements is one message.
            foreach (var element in deleted.OrderBy(element => element.Set, StringComparer.Ordinal))
                batch.DeleteElement(Table, element.Set, Convert.FromHexString(element.Key));
            foreach (var element in added.OrderBy(element => element.Set, StringComparer.Ordinal))
                batch.AddElement(Table, element.Set, Convert.FromHexString(element.Key), Convert.FromHexString(element.Data));
        });

    private void WriteChains(ref NfTablesBatch batch)
    {
        foreach (var chain in Chains)
            batch.AddChain(Table, chain);
        foreach (var rule in Rules)
            batch.AddRule(Table, rule.Chain, rule.Expressions, rule.Comment);
    }
}
