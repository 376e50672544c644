using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>After random changes, the indexes of new and old snapshots give what a scan gives.</summary>
public sealed class SnapshotQueriesTests
{
    private readonly Random _random = new(7);

    [Fact]
    public void Subnets() => Compare(Kinds.Network,
        id => NetworkOptions.Set.Defaults with { Id = id, Subnet4 = Subnet(4), Subnet6 = Subnet(16) },
        () => Subnet(_random.Next(2) == 0 ? 4 : 16), (snapshot, subnet) => snapshot.NetworksOverlapping(subnet),
        (network, subnet) => network.Subnets().Any(own => Prefixes.Overlap(own, subnet)));

    [Fact]
    public void Published_ports() => Compare(Kinds.Service, id => ServiceOptions.Set.Defaults with { Id = id, Ports = [Port(), Port()] },
        Port, (snapshot, port) => snapshot.ServicesPublishing(port, _ => true), (service, port) => service.Ports.Any(port.Overlaps));

    [Fact]
    public async Task A_removed_networks_subnet_is_assigned_again()
    {
        await using var fixture = await RegistryFixture.StartAsync();
        var first = await fixture.NetworkAsync("a");
        await fixture.NetworkAsync("b");
        await fixture.Registry.Networks.RemoveAsync("a");
        Assert.Equal(first.Subnet4, (await fixture.NetworkAsync("c")).Subnet4);
    }

    private void Compare<T, TQuery>(ObjectKind<T> kind, Func<string, T> make, Func<TQuery> ask,
        Func<Snapshot, TQuery, IEnumerable<T>> find, Func<T, TQuery, bool> matches) where T : class
    {
        List<Snapshot> history = [Snapshot.Empty];
        for (var step = 0; step < 2000; step++)
        {
            history.Add(history[^1].Edited(step, builder =>
            {
                builder.Put(kind, make($"id{_random.Next(60)}"));
                builder.Delete(kind, $"id{_random.Next(60)}");
            }));
            var (snapshot, query) = (step % 2 == 0 ? history[^1] : history[_random.Next(history.Count)], ask());
            Assert.Equal(snapshot.All(kind).Values.Where(one => matches(one, query)).Select(kind.IdOf).Order(),
                find(snapshot, query).Select(kind.IdOf).Order());
        }
    }

    private IPNetwork Subnet(int bytes) => Prefixes.Of(new IPAddress(_random.GetItems<byte>([1, 2, 200], bytes)), _random.Next(33));

    private ServicePort Port() => PortSpecs.Parse(_random.Next(2) == 0 ? "80" : "80/udp", PublishMode.Ingress) with
    {
        Published = _random.Next(70),
        Further = _random.Next(3) == 0 ? _random.Next(20) : 0,
        On = _random.Next(3) == 0 ? null : Subnet(_random.Next(2) == 0 ? 4 : 16),
    };
}
