using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>
/// Incarnation 5 was made from revision 10 of incarnation 2, which was on the timeline "a" and had the configuration "then".
/// </summary>
public sealed class DivergenceTests
{
    private static readonly Lineage Recovered =
        new Lineage().Then(new(5, new HistorySummary(2, 10, new Dictionary<string, long> { ["a"] = 1 }), "then", "tokens"));

    private static readonly RegistryCopy Now = new(new(5, 3), "now") { Secrets = "tokens" }, Later = new(new(2, 11, "a."), "other");

    // For a fixture, whose registry has incarnation 1.
    private static readonly RegistryCopy Lost = new(new(0, 11), "other");
    private static readonly VipCreateRequest Front = new() { Name = "front", Vrid = 1, Interface = "eth0", Addresses = ["192.0.2.100/24"] };

    [Theory]
    [InlineData(2, 10, "a", "other", null, "Earlier")]
    [InlineData(1, 99, "b", "other", null, "Earlier")]
    [InlineData(2, 11, "a", "other", null, "Diverged")]
    [InlineData(2, 9, "b", "other", null, "Diverged")]
    [InlineData(3, 1, "b", "other", null, "Diverged")]
    [InlineData(2, 11, "a", null, null, "Diverged")]
    [InlineData(2, 11, "a", "then", null, "Superseded")]
    [InlineData(2, 11, "a", "now", null, "Superseded")]
    [InlineData(2, 11, "a", "then", "tokens", "Superseded")]
    [InlineData(2, 11, "a", "then", "rotated", "Diverged")]
    public void Only_lost_changes_to_the_configuration_need_a_choice(
        int incarnation, int revision, string timeline, string? configuration, string? secrets, string verdict)
    {
        var copy = new RegistryCopy(new(incarnation, revision, $"{timeline}."), configuration) { Secrets = secrets };

        Assert.Equal(verdict, Recovered.Judge(copy, Now).ToString());
    }

    [Fact]
    public void A_choice_covers_all_older_copies_but_only_the_stores_that_were_reported()
    {
        var store = Later with { Secrets = "tokens" };

        var chosen = Recovered.Chosen(5, [DivergenceReport.Of(RegistryFixture.Node(2), store)]);

        Assert.Equal([CopyVerdict.Superseded, CopyVerdict.Superseded, CopyVerdict.Diverged],
            new[] { Later with { Configuration = "third" }, store, store with { Secrets = "rotated" } }.Select(one =>
                chosen.Judge(one, Now)));
    }

    [Theory]
    [InlineData("keep", 2)]
    [InlineData("remove", 2)]
    [InlineData("remove", 9)]
    public async Task A_divergence_stops_allocation_until_the_operator_chooses_or_removes_the_node(string how, int node)
    {
        await using var f = await RecoveredAsync();
        await f.NetworkAsync();

        Assert.Equal(CopyVerdict.Diverged, await f.Registry.Divergence.JudgeAsync(RegistryFixture.Node(node), Lost, default));

        Assert.Equal(ErrorCodes.Diverged, (await Assert.ThrowsAsync<RegistryException>(() => f.EndpointAsync("early"))).Error.Code);
        await (how == "keep" ? f.Registry.Divergence.KeepAsync("local", default) : f.Registry.Nodes.RemoveAsync($"n{node}", force: true));
        Assert.NotEqual(CopyVerdict.Diverged, await f.Registry.Divergence.JudgeAsync(RegistryFixture.Node(node), Lost, default));
        Assert.False(f.Registry.HasDiverged());
        await f.EndpointAsync("late");
    }

    [Theory]
    [InlineData(2, "192.0.2.101", VipLeaseOutcome.Committed)]
    [InlineData(2, "192.0.2.100", VipLeaseOutcome.Conflict)]
    [InlineData(3, "192.0.2.101", null)]
    public async Task The_newest_copy_gets_leases_for_floating_VIPs_that_the_registry_lacks(int node, string address,
        VipLeaseOutcome? outcome)
    {
        await using var f = await RecoveredAsync(nodes: 3);
        await f.Registry.Vips.CreateAsync(Front);
        await f.Registry.Divergence.JudgeAsync(RegistryFixture.Node(2), Lost with { Position = new(0, 12) }, default);
        await f.Registry.Divergence.JudgeAsync(RegistryFixture.Node(3), Lost with { Configuration = "older" }, default);

        var commit = f.Registry.VipLeases.CommitAsync("0123456789ab", new VipLeaseCommit
        {
            GuardIncarnation = 1,
            GuardRevision = 0,
            Lease = new VipLease { Holder = RegistryFixture.Node(node).Id, Incarnation = 1, Epoch = 1 },
            Addresses = [System.Net.IPAddress.Parse(address)],
        });

        if (outcome is null)
            Assert.Equal(404, (await Assert.ThrowsAsync<RegistryException>(() => commit)).Status);
        else
            Assert.Equal(outcome, (await commit).Outcome);
    }

    [Fact]
    public async Task Containers_are_no_configuration_and_status_lists_what_is()
    {
        await using var f = await RegistryFixture.StartAsync();
        await f.NetworkAsync();
        await f.NetworkAsync("gone");
        await f.ServiceAsync();
        var before = f.Registry.Current;
        await f.EndpointAsync("web1", service: "web");
        var sent = JsonSerializer.Serialize(f.Registry.Current.ToContract(), OverlayNetJson.Default.RegistrySnapshot);
        Assert.Equal(ClusterConfiguration.DigestOf(before),
            ClusterConfiguration.DigestOf(Snapshot.From(JsonSerializer.Deserialize(sent, OverlayNetJson.Default.RegistrySnapshot)!)));

        await f.NetworkAsync("new");
        await f.Registry.Networks.RemoveAsync("gone");
        await f.Registry.Nodes.SetRoleAsync("n2", NodeRole.Manager);

        var report = DivergenceReport.Of(RegistryFixture.Node(2), Lost);
        var finding = DivergenceFindings.Of(new([report], report, ClusterConfiguration.Compare(f.Registry.Current, before), false),
            [RegistryFixture.Node(1)]);
        Assert.StartsWith("the cluster state on n2 has diverged from the managers' on n1,", finding.Message);
        Assert.EndsWith("only n2 has network new; only the managers have network gone; the settings differ for node n2", finding.Message);
        Assert.Matches("'overlaynet converge --keep'.*run: overlaynet converge --take n2$", finding.Remedy);
    }

    [Fact]
    public async Task A_backup_made_from_a_nodes_copy_has_every_key_that_keeps_something_unique()
    {
        await using var f = await RegistryFixture.StartAsync();
        var old = BackupFile.Of(f.Store.Identity, await f.Store.RangeAsync(""), "n1", true, f.Time.GetUtcNow());
        await f.NetworkAsync(subnet: "10.1.0.0/24", subnet6: "fd00:1::/64");
        await f.ServiceAsync(ports: "8080:80");
        await f.EndpointAsync("web1", node: 2, service: "web");
        await f.Registry.Vips.CreateAsync(Front);
        // These keys only make concurrent transactions conflict, or say where the search for a free address continues.
        string[] hints = [Keys.Subnets, Keys.AllPublished, Keys.Managers, "idx/node-members/", "idx/service-members/",
            Keys.AllocationPrefix];

        var made = CachedCopy.ToBackup(f.Registry.Current, old, "n2", f.Time.GetUtcNow(), []);

        Assert.Equal(Lines((await f.Store.RangeAsync("")).Items.Select(item => new Put(item.Key, item.Value))), Lines(made.Content));

        IEnumerable<string> Lines(IEnumerable<Put> content) => content.Where(put => !hints.Any(put.Key.StartsWith))
            .Select(put => $"{put.Key} {Encoding.UTF8.GetString(put.Value.Span)}").Order(StringComparer.Ordinal);
    }

    [Theory]
    [InlineData(true, false, 1, 99, "majority-lives")]
    [InlineData(true, true, 2, 1, "majority-lives")]
    [InlineData(true, true, 1, 99, null)]
    [InlineData(false, false, 2, 11, "manager-behind")]
    [InlineData(false, false, 2, 10, null)]
    public void A_recovery_is_refused_beside_a_majority_or_a_newer_manager(bool serves, bool rolledBack, int generation, int revision,
        string? code)
    {
        var other = new ManagersView { Node = "n2", Position = new(generation, revision), Serving = serves, HasData = true };

        var error = Record.Exception(() => NewerManager.RefuseRecovery([other with { RolledBack = rolledBack }], new(2, 10)));

        Assert.Equal(code, (error as RegistryException)?.Error.Code);
    }

    private static async Task<RegistryFixture> RecoveredAsync(int nodes = 2)
    {
        var f = await RegistryFixture.StartAsync(nodes);
        var lineage = new Lineage().Then(new(1, new HistorySummary(0, 10, new Dictionary<string, long>())));
        await f.Store.CommitAsync(new Transaction { Puts = [lineage.ToPut()] });
        await Eventually.True(() => f.Registry.Replica.State.Lineage.Starts.Count > 0);
        return f;
    }
}
