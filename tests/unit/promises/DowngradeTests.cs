using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Sync;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Promises;

/// <summary>An earlier release can take over while nothing that it lacks is in use, and what is in use is listed.</summary>
public sealed class DowngradeTests
{
    private const string WhatToDo =
        """
        That release does not know these. Add the capability to NewCapabilities.All (daemon/State/Rules/NewCapabilities.cs): its name, how its use is
        found in the registry's objects, and how its use is ended. A field that an older daemon may ignore without doing anything wrong goes to Harmless there.
        """;

    // What the registry keeps; the released list has their fields.
    private static readonly string[] Stored =
        [nameof(Node), nameof(Network), nameof(Service), nameof(ServicePort), nameof(HealthCheck), nameof(DisconnectPolicy),
            nameof(Endpoint), nameof(FloatingVip), nameof(VipTrack), nameof(FloatingVipPort)];

    [Fact]
    public void What_is_in_use_is_listed_with_how_to_end_it()
    {
        var capability = new NewCapability("weighted names", "overlaynet service update --no-weights SERVICE")
        {
            UsedBy = snapshot => snapshot.Services.Values.Where(service => service.Labels.ContainsKey("weights"))
                .Select(service => $"service {service.Name}"),
        };
        var plain = TestRegistry.Service();
        var without = TestRegistry.With([]);
        var with = TestRegistry.With([], services: [plain with { Labels = new Dictionary<string, string> { ["weights"] = "on" } }]);

        Assert.Empty(NewCapabilities.Obstacles([capability], without).Obstacles);
        var found = Assert.Single(NewCapabilities.Obstacles([capability], with).Obstacles);
        Assert.Equal(["service web"], found.UsedBy);
        Assert.Equal((capability.Name, capability.Remedy), (found.Capability, found.Remedy));
    }

    [Fact]
    public void A_token_with_labels_blocks_a_downgrade()
    {
        var labelled = new TokenInfo { Id = "1a2b", Labels = new Dictionary<string, string> { ["rack"] = "a" } };

        var report = NewCapabilities.Obstacles(NewCapabilities.All, TestRegistry.With([]), new TokenInfo { Id = "worker" }, labelled);

        Assert.Equal(["token 1a2b"], Assert.Single(report.To(EarlierReleases.V03).Obstacles).UsedBy);
    }

    [Theory]
    [MemberData(nameof(Releases.Each), MemberType = typeof(Releases))]
    public void Everything_new_that_is_stored_is_in_the_list(string release)
    {
        var (released, today) = (Releases.List(release, "programs.txt"), new PromiseList());
        MessagePromises.List(today);
        var fresh = today.Subjects.Where(subject => Stored.Contains(subject.Split('.')[0]) && subject.Contains('.'))
            .SelectMany(subject => released.Words(subject) is not { } known
                    ? [subject]
                    : today.Words(subject)!.Where(word => word[0] == '=' && !known.Contains(word)).Select(word => subject + word));
        var lacking = NewCapabilities.All.Where(capability => EarlierReleases.Lacks(NumberOf(release), capability.Since)).ToList();

        var missing = fresh.Except(lacking.SelectMany(capability => capability.Stores)).Except(NewCapabilities.Harmless).ToList();

        Assert.True(missing.Count == 0, $"{string.Join('\n', missing)}\n\n{WhatToDo}");
        // Nor does anything that the release had block a downgrade to it.
        Assert.All(lacking.SelectMany(capability => capability.Stores).Select(stored => stored.Split('=')), stored =>
            Assert.False(released.Words(stored[0]) is { } words && (stored.Length == 1 || words.Contains($"={stored[1]}")), stored[0]));
    }

    [Theory]
    [MemberData(nameof(Releases.Each), MemberType = typeof(Releases))]
    public void What_a_release_stored_blocks_only_a_downgrade_to_older_ones_and_its_nodes_are_recognised(string release)
    {
        using var data = new ReleasedData(release);
        var number = NumberOf(release);

        var report = NewCapabilities.Obstacles(NewCapabilities.All, new SnapshotFile(data.File("worker")).Load()!);

        Assert.Equal(EarlierReleases.All.TakeWhile(one => one != number),
            EarlierReleases.All.Where(one => report.To(one).Obstacles.Count > 0));
        Assert.Equal([number], report.EarlierNodes.Values.Distinct());
    }

    [Fact]
    public void The_manual_has_the_commit_of_every_release_and_the_number_of_this_one()
    {
        var page = File.ReadAllText(Path.Combine(Tree.Root, "docs/operate/upgrade.md"));

        Assert.All(Releases.All, release => Assert.Contains($"| {NumberOf(release)} | {release} |", page, StringComparison.Ordinal));
        Assert.Contains($"| {Version.Parse(Protocol.Release).ToString(2)} | This release | {Protocol.Release} |", page,
            StringComparison.Ordinal);
    }

    private static string NumberOf(string commit) => Releases.All.Zip(EarlierReleases.All).Single(pair => pair.First == commit).Second;
}
