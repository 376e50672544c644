using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Managers;

/// <summary>
/// One letter a manager: V votes and serves, E votes but only its etcd runs, D votes but is dead, J is joining, A was promoted while
/// absent.
/// </summary>
public sealed class DepartureRuleTests
{
    [Theory]
    [InlineData("VV", "1", null)]
    [InlineData("VVD", "3", null)]
    [InlineData("VVV", "12", null)]
    [InlineData("VVD", "23", null)]
    [InlineData("VVJ", "1", null)]
    [InlineData("VA", "2", null)]
    [InlineData("VVE", "1", null)]
    [InlineData("VJ", "1", ErrorCodes.ManagersNotReady)]
    [InlineData("VJJ", "1", ErrorCodes.ManagersNotReady)]
    [InlineData("VVDJ", "1", ErrorCodes.ManagersNotReady)]
    [InlineData("VA", "1", ErrorCodes.NoQuorum)]
    [InlineData("VE", "1", ErrorCodes.NoQuorum)]
    [InlineData("VVD", "1", ErrorCodes.NoQuorum)]
    [InlineData("VVAA", "12", ErrorCodes.NoQuorum)]
    [InlineData("VVV", "123", "last-manager")]
    public void Only_real_voters_count(string managers, string leaving, string? code) => Assert.Equal(code,
        DepartureRule.Refusal(States(managers), [.. leaving.Select(number => RegistryFixture.Node(number - '0'))])?.Error.Code);

    [Fact]
    public void Departures_that_are_allowed_together_are_allowed_one_by_one_in_their_order()
    {
        IEnumerable<string> clusters = ["V"];
        var allowed = 0;
        for (var size = 2; size <= 5; size++)
        {
            clusters = [.. from cluster in clusters from letter in "VEDJA" select cluster + letter];
            foreach (var managers in clusters.Select(States).Where(all => DepartureRule.Refusal(all, []) is null))
            {
                for (var set = 1; set < 1 << size; set++)
                {
                    var leaving = managers.Where((_, i) => (set >> i & 1) == 1).Select(manager => manager.Node).ToList();
                    if (DepartureRule.Refusal(managers, leaving) is not null)
                        continue;
                    allowed++;
                    var remaining = managers.ToList();
                    foreach (var node in DepartureRule.Order(managers, leaving, managers[0].Node.Id))
                    {
                        Assert.Equal(managers[0], remaining[0]);
                        Assert.Null(DepartureRule.Refusal(remaining, [node]));
                        remaining.RemoveAll(manager => manager.Node.Id == node.Id);
                    }
                }
            }
        }
        Assert.InRange(allowed, 1000, int.MaxValue);
    }

    [Fact]
    public async Task A_refusal_inside_the_transaction_changes_nothing()
    {
        await using var f = await RegistryFixture.StartAsync();
        await f.Registry.Nodes.SetRoleAsync("n2", NodeRole.Manager);
        var revision = f.Registry.Current.Revision;
        static void Refuse(OverlayNet.Daemon.Registry.Snapshot _) => throw new InvalidOperationException();

        await Assert.ThrowsAsync<InvalidOperationException>(
            () => f.Registry.Nodes.SetRoleAsync("n1", NodeRole.Worker, checkDeparture: Refuse));
        await Assert.ThrowsAsync<InvalidOperationException>(() => f.Registry.Nodes.RemoveAsync("n1", force: true, checkDeparture: Refuse));

        Assert.Equal(revision, f.Registry.Current.Revision);
    }

    private static List<ManagerState> States(string letters) => [.. letters.Select((letter, i) =>
        new ManagerState(RegistryFixture.Node(i + 1))
        {
            Votes = letter is 'V' or 'E' or 'D',
            IsReachable = letter is 'V' or 'E',
            IsServing = letter is 'V',
            IsRunning = letter is 'V' or 'J',
        })];
}
