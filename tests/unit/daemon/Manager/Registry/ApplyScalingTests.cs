using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

/// <summary>Work is counted in allocated bytes. A copy of the registry makes its changes on the caller's thread.</summary>
public sealed class ApplyScalingTests
{
    // The objects for a number and a version of the file. In version 1, many want what the next one has in version 0.
    private static readonly Dictionary<string, Func<int, int, WantedObject[]>> Shapes = new()
    {
        ["services"] = (i, v) => [Of(Service(i, v))],
        ["published ports"] = (i, v) => [Of(Service(i, v) with { Ports = [i == 0 ? "100-199:100-199" : $"{10000 + i + v}:80"] })],
        ["one port on many addresses"] = (i, v) => [Of(Service(i, v) with { Ports = [$"198.18.{Host(i + v)}:80:80"] })],
        ["swapped ports"] = (i, v) => [Of(Service(i, v) with { Ports = [$"{10000 + (i ^ v)}:80"] })],
        ["aliases"] = (i, v) => [Of(Service(i, v) with { Aliases = [$"alias{i + v}"] })],
        ["fixed service VIPs"] = (i, v) => [Of(Service(i, v) with { Vip = $"10.64.{Host(i + v)}" })],
        ["merged"] = (i, v) => [Of(Service(i, v) with { Backends = [$"198.18.{Host(i + v)}:80"] })],
        ["networks with external backends"] = (i, v) =>
        [
            new() { Network = new() { Name = $"net{i}", Labels = Version(v) } },
            Of(Service(i, v) with { Network = $"net{i}", Backends = [$"198.18.{Host(i + v)}:80"] }),
        ],
        ["floating VIPs"] = (i, v) =>
            [Of(Service(i, v)), new() { Vip = Vip(i, v) with { Service = $"s{i}", Network = "big", Ports = ["80"] } }],
        ["two equal ranges"] = (i, v) =>
            [Of(Service(i, v) with { Ports = [i < 2 ? $"198.18.{Host(i)}:100-199:100-199" : $"{10000 + i + (1000 * v)}:80"] })],
        ["floating VIPs with ranges"] = (i, v) =>
            [Of(Service(i, v) with { Ports = [] }), new() { Vip = Vip(i, v) with { Service = $"s{i}", Ports = ["80-89"] } }],
        ["one VRID on many interfaces"] = (i, v) => [new() { Vip = Vip(i, v) with { Vrid = 1, Interface = $"eth{i}" } }],
        ["services without their network"] = (i, v) =>
        [
            new() { Network = new() { Name = $"net{i}" } }, Of(Service(i, v) with { Network = $"net{i}" }),
            new() { Vip = Vip(i, v) with { Service = $"s{i}", Ports = ["80"] } },
        ],
        ["a renamed sync group"] = (i, v) => [new() { Vip = Vip(i, v) with { Name = $"vip{i}-{v}", SyncGroup = "all" } }],
    };

    public static TheoryData<string> ShapeNames { get; } = [.. Shapes.Keys];

    [Theory]
    [MemberData(nameof(ShapeNames))]
    public async Task Ten_times_the_objects_take_at_most_fifteen_times_the_work(string shape)
    {
        await using var fixture = await RegistryFixture.StartAsync(nodes: 0);
        // The first run pays for initialization.
        await MeasureAsync(fixture.Registry.Copy(), shape, 4);
        var small = await MeasureAsync(fixture.Registry.Copy(), shape, 50);
        var large = await MeasureAsync(fixture.Registry.Copy(), shape, 500);
        Assert.All(small, phase => Assert.InRange((double)large[phase.Key] / phase.Value, 5, 15));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(40)]
    public async Task Ranges_without_room_are_refused_in_a_file_of_any_length(int others)
    {
        await using var fixture = await RegistryFixture.StartAsync(nodes: 0);
        await fixture.NetworkAsync("big");
        var services = Enumerable.Range(0, others + 2).Select(i =>
            Of(Service(i, 0) with { Ports = [i < others ? $"{1000 + i}:80" : $"198.18.{Host(i)}:10000-60000:10000-60000"] }));

        var report = await ClusterFileApplier.RunAsync(fixture.Registry, new() { Objects = [.. services] }, "test", (_, _) => { }, default);

        Assert.Equal("no-room-for-ports", Assert.Single(report.Problems).Error.Code);
        Assert.InRange(report.Problems[0].Object!.Value, others, others + 1);
        Assert.Empty(fixture.Registry.Current.Services);
    }

    [Fact]
    public void Merged_IPv6_networks_get_different_IPv4_subnets()
    {
        NetworkCreateRequest[] networks = [new() { Name = "a", Subnet6 = "fd00:a::/64" }, new() { Name = "b", Subnet6 = "fd00:b::/64" }];

        var merged = MergedObjects.Resolve(Snapshot.Empty,
            new() { Objects = [.. networks.Select(one => new WantedObject { Network = one })], Merge = [0, 1] }, []);

        Assert.Equal(2, merged.Objects.Select(one => one.Network!.Subnet).OfType<string>().Distinct().Count());
    }

    [Fact]
    public void Merging_hosts_into_one_service_takes_linear_work_up_to_its_limit()
    {
        var problems = new List<ApplyProblem>();
        Merge(257);

        Assert.InRange(Merge(250) / Merge(25), 5, 15);
        Assert.Equal((256, "too-many-backends"), (Assert.Single(problems).Object, problems[0].Error.Code));

        double Merge(int hosts)
        {
            var objects = Enumerable.Range(0, hosts).Select(i => Of(Service(0, 0) with { Backends = [$"198.18.{Host(i)}:80"] })).ToList();
            var before = GC.GetAllocatedBytesForCurrentThread();
            MergedObjects.Resolve(Snapshot.Empty, new() { Objects = objects, Merge = [.. Enumerable.Range(0, hosts)] }, problems);
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }

    [Fact]
    public void Long_tags_that_shorten_to_one_name_are_numbered_in_linear_work()
    {
        Merge(4);

        Assert.InRange(Merge(1000) / Merge(100), 5, 15);

        static double Merge(int count)
        {
            var objects = Enumerable.Range(0, count)
                .Select(i => Of(Service(0, 0) with { Labels = new() { [ConsulLabels.Tags] = $"{new string('t', 70)}{i}" } })).ToList();
            var before = GC.GetAllocatedBytesForCurrentThread();
            var merged = MergedObjects.Resolve(Snapshot.Empty, new() { Objects = objects, Merge = [.. Enumerable.Range(0, count)] }, []);
            Assert.Equal(count, merged.Objects.DistinctBy(one => one.Service!.Name).Count());
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }

    [Fact]
    public async Task Services_that_overfill_their_subnet_are_refused_in_linear_work()
    {
        await using var fixture = await RegistryFixture.StartAsync(nodes: 0);
        await OverfillAsync(28);

        Assert.InRange(await OverfillAsync(21) / await OverfillAsync(24), 4, 12);

        async Task<double> OverfillAsync(int prefixLength)
        {
            List<WantedObject> objects =
            [
                new() { Network = new() { Name = "big", Subnet = $"10.64.0.0/{prefixLength}" } },
                .. Enumerable.Range(0, 2 << (32 - prefixLength)).Select(i => Of(Service(i, 0))),
            ];
            var (copy, before) = (fixture.Registry.Copy(), GC.GetAllocatedBytesForCurrentThread());
            var applying = ClusterFileApplier.RunAsync(copy, new() { Objects = objects }, "test", (_, _) => { }, default);
            Assert.True(applying.IsCompleted);
            Assert.Contains("address", (await applying).Problems[0].Error.Message, StringComparison.Ordinal);
            return GC.GetAllocatedBytesForCurrentThread() - before;
        }
    }

    private static async Task<Dictionary<string, long>> MeasureAsync(ClusterRegistry registry, string shape, int count)
    {
        var work = new Dictionary<string, long>();
        await ApplyAsync("first", Request(0), count);
        await ApplyAsync("unchanged", Request(0), 0);
        await ApplyAsync("changed", Request(1), count);
        Assert.True(Measure("export", () => WantedObjects.All(registry.Current)).Count > count);
        await ApplyAsync("prune", new ApplyRequest { Set = "all", Prune = true }, count);
        Assert.Empty(WantedObjects.All(registry.Current));
        return work;

        ApplyRequest Request(int version) => new()
        {
            Set = "all",
            Prune = true,
            Merge = shape == "merged" ? [.. Enumerable.Range(1, count)] : null,
            Objects =
            [
                new() { Network = new() { Name = "big", Subnet = "10.64.0.0/16" } },
                .. Enumerable.Range(0, count).SelectMany(i => Shapes[shape](i, version)),
            ],
        };

        async Task ApplyAsync(string phase, ApplyRequest request, int minChanges)
        {
            var applying = Measure(phase, () => ClusterFileApplier.RunAsync(registry, request, "test", (_, _) => { }, default));
            Assert.True(applying.IsCompleted);
            var report = await applying;
            Assert.Null(report.Stopped ?? report.Problems.FirstOrDefault()?.Error);
            Assert.InRange(report.Changes.Count, minChanges, (3 * minChanges) + Math.Sign(minChanges));
        }

        T Measure<T>(string phase, Func<T> action)
        {
            var before = GC.GetAllocatedBytesForCurrentThread();
            var result = action();
            work[phase] = GC.GetAllocatedBytesForCurrentThread() - before;
            return result;
        }
    }

    private static string Host(int i) => $"{(i / 250) + 1}.{(i % 250) + 1}";

    private static Dictionary<string, string> Version(int version) => new() { ["version"] = $"{version}" };

    private static WantedObject Of(ServiceCreateRequest service) => new() { Service = service };

    private static ServiceCreateRequest Service(int i, int version) =>
        new() { Name = $"s{i}", Network = "big", Ports = ["80"], Labels = Version(version) };

    private static VipCreateRequest Vip(int i, int version) => new()
    {
        Name = $"vip{i}",
        Vrid = (i % 250) + 1,
        Interface = $"eth{i / 250}",
        Addresses = [$"198.19.{Host(i)}/16"],
        Labels = Version(version),
    };
}
