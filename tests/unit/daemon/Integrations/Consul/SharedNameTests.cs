using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Consul;

/// <summary>Which services of one name count as unrelated.</summary>
public sealed class SharedNameTests
{
    private static readonly Service One = Service(), Two = Service() with { Id = "two", NetworkId = "second", CreatedAtUnixMs = 1 };

    private static readonly Registration HostService =
        new() { Id = Registration.IdOf(NodeA, "web"), NodeId = NodeA, ServiceId = "web", Name = "Web" };

    [Fact]
    public void Services_of_different_files_are_reported_with_a_remedy_while_the_catalog_is_read()
    {
        var shared = Assert.Single(CatalogRules.SharedNames(Read([Of(One, "shop"), Of(Two, "blog")])));

        Assert.EndsWith("service web on app, service web on second", shared.Message, StringComparison.Ordinal);
        Assert.Contains("'overlaynet service update --unlisted --network second web'", shared.Remedy, StringComparison.Ordinal);
        Assert.Empty(CatalogRules.SharedNames(With([], [Network(), Network("second", "second")], [One, Two])));
    }

    [Fact]
    public void One_file_the_same_containers_or_a_given_name_relate_them()
    {
        Endpoint[] container = [Endpoint("a", NodeA, 20), Endpoint("b", NodeA, 21, service: "two", network: "second")];

        Assert.Empty(CatalogRules.SharedNames(Read([Of(One, "shop"), Of(Two, "shop")])));
        Assert.Empty(CatalogRules.SharedNames(Read([One, Two], container)));
        Assert.Empty(CatalogRules.SharedNames(Read([One with { CatalogName = "web" }, Two with { CatalogName = "web" }])));
        Assert.Empty(CatalogRules.SharedNames(Read([One, Two with { Unlisted = true }])));
        Assert.Single(CatalogRules.SharedNames(Read([One, Two], [container[0], container[1] with { Netns = "/run/netns/y" }])));
        Assert.Single(CatalogRules.SharedNames(Read([One, Two with { Name = "api", CatalogName = "web" }])));
    }

    [Fact]
    public void A_host_service_is_unrelated_but_a_registered_container_is_not()
    {
        IEnumerable<SharedName> Shared(Service service, Registration one) =>
            CatalogRules.SharedNames(Read([service], Endpoint("a", NodeA, 20)).WithRegistrations(NodeA, [one]));

        Assert.EndsWith("registered instances", Assert.Single(Shared(One, HostService)).Message, StringComparison.Ordinal);
        Assert.Empty(Shared(One, HostService with { EndpointId = "a" }));
        Assert.Empty(Shared(One with { CatalogName = "web" }, HostService));
    }

    [Fact]
    public void A_change_is_warned_of_once()
    {
        var (alone, shared) = (Read([One]), Read([One, Two]));

        Assert.Single(CatalogRules.NewlyShared(alone, shared));
        Assert.Empty(CatalogRules.NewlyShared(shared, Read([One, Two with { DrainSeconds = 1 }])));
    }

    private static Service Of(Service service, string set) =>
        service with { Labels = new Dictionary<string, string> { [ApplyRequest.SetLabel] = set } };

    private static Snapshot Read(Service[] services, params Endpoint[] endpoints) =>
        Snapshot.From(With(endpoints, [Network(), Network("second", "second")], services).ToContract() with
        {
            Nodes = [Node(NodeA, "a", "192.0.2.1") with { Features = [Catalog.ListenerFeature] }],
        });
}
