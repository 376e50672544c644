using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;

namespace OverlayNet.UnitTests.Daemon.Sync;

public sealed class RemovedPeersTests : IDisposable
{
    private readonly TempDirectory _state = new();

    public void Dispose() => _state.Dispose();

    [Fact]
    public void A_removal_is_remembered_across_restarts_and_generations()
    {
        Start().Observe(Registry(1, "first"), Registry(1));

        Assert.Equal(["first"], Start().BackIn(Registry(2), Registry(3, "first")));
        Assert.Empty(Start().BackIn(Registry(2), Registry(3, "second")));
    }

    [Fact]
    public void A_peer_that_a_rollback_lost_may_return_with_a_restore()
    {
        Start().Observe(Registry(1, "first"), Registry(2));

        Assert.Empty(Start().BackIn(Registry(2), Registry(3, "first")));
    }

    [Fact]
    public void A_cluster_that_is_still_a_peer_under_a_newer_secret_is_not_removed()
    {
        Start().Observe(Registry(1, "first"), Registry(1, "second"));

        Assert.Empty(Start().BackIn(Registry(1, "second"), Registry(2, "first")));
        Assert.Equal(["first"], Start().BackIn(Registry(1), Registry(2, "first")));
    }

    [Theory]
    [InlineData("")]
    [InlineData("null")]
    [InlineData("""{"format":1}""")]
    [InlineData("""{"format":1,"secretHashes":[null]}""")]
    public void A_damaged_file_is_replaced(string content)
    {
        File.WriteAllText(_state.File(RemovedPeers.FileName), content);

        Start().Observe(Registry(1, "first"), Registry(1));

        Assert.Equal(["first"], Start().BackIn(Registry(1), Registry(2, "first")));
    }

    private RemovedPeers Start() => new(_state.Path);

    private static Snapshot Registry(long generation, string? secret = null) => Snapshot.From(new RegistrySnapshot
    {
        ClusterId = "c",
        ClusterDomain = "overlay.internal",
        Incarnation = generation,
        Peers = secret is null ? []
            : [new Peer { Id = "0123456789ab", Name = "west", Allow = "read", SecretHash = secret, Site = new("", [], [], []) }],
    });
}
