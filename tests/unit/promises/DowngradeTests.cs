using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Promises;

/// <summary>The release before this one can take over while nothing that only this one has is in use, and what is in use is
/// listed.</summary>
public sealed class DowngradeTests
{
    private const string WhatToDo =
        """
        The release before this one does not know these. Add the capability to NewCapabilities.All (daemon/Registry/NewCapabilities.cs): its name, how its use is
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

        var missing = fresh.Except(NewCapabilities.All.SelectMany(capability => capability.Stores)).Except(NewCapabilities.Harmless)
            .ToList();

        Assert.True(missing.Count == 0, $"{string.Join('\n', missing)}\n\n{WhatToDo}");
    }
}
