using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Api;

/// <summary>A policy fails closed.</summary>
public sealed class PolicyTests
{
    private static readonly PolicyChange Enforce = new() { Ingress = ["enforce"] };

    [Fact]
    public async Task Enforce_is_refused_while_a_node_cannot_and_such_a_node_cannot_attach_later()
    {
        await using var f = await RegistryFixture.StartAsync(nodes: 0);
        await f.Registry.Nodes.RegisterAsync(
            RegistryFixture.Node(1) with { Version = Protocol.Release, Features = [NetworkPolicy.Feature] });
        await f.NetworkAsync("early");
        await f.NetworkAsync("late");
        await ChangeAsync(f.Registry, "early", Enforce);
        await f.Registry.Nodes.RegisterAsync(RegistryFixture.Node(2) with { Version = Protocol.Release });

        var (enforcing, attaching) = (await Assert.ThrowsAsync<RegistryException>(() => ChangeAsync(f.Registry, "late", Enforce)),
            await Assert.ThrowsAsync<RegistryException>(() => f.EndpointAsync("web", "early", node: 2)));

        Assert.All([enforcing, attaching], refusal => Assert.Contains("node 'n2'", refusal.Message, StringComparison.Ordinal));
        await f.EndpointAsync("web", "early");
        Assert.Null((await ChangeAsync(f.Registry, "early", new() { Ingress = ["open"] })).Value.Policy);
    }

    [Theory]
    [InlineData("audit", "enforce", "enforce", "keeps its enforced policy")]
    [InlineData("enforce", "audit", "enforce", "returns to the policy in the backup, which is enforced")]
    [InlineData("open", "audit", "", "returns to the policy in the backup, which is not enforced")]
    public async Task A_restore_lifts_no_enforced_policy_and_says_what_it_does(string saved, string present, string expected, string note)
    {
        await using var f = await ApiFixture.StartAsync();
        var network = (await f.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "app" })).Value;
        var files = new List<BackupFile>();
        foreach (var (mode, time) in new[] { (saved, 1), (present, 2) })
        {
            var file = BackupFile.Of(f.Store.Identity, await f.Store.RangeAsync(""), "n1", true, DateTimeOffset.UtcNow);
            var draft = new Draft(file.ToState(), time, TimeSpan.Zero);
            draft.Put(network with { Policy = PolicySyntax.Apply(network, new() { Ingress = [mode] }, time) });
            files.Add(file with { Content = StoreReplacement.With(file.Content, [.. draft.ToTransaction().Puts]) });
        }

        var plan = new RestorePlan(files[0], files[1].Try(), files[1], f.Registry.Current.Managers.Single(), DateTimeOffset.UtcNow);

        Assert.Equal(expected, string.Concat((files[0] with { Content = plan.Content }).Try().Networks[network.Id].Policy?.Ingress ?? []));
        Assert.Contains(plan.Changes, change => change.Contains(note, StringComparison.Ordinal));
    }

    private static Task<Written<Network>> ChangeAsync(ClusterRegistry registry, string network, PolicyChange change) =>
        registry.Networks.ChangePolicyAsync(network, change, "test", CancellationToken.None);
}
