using OverlayNet.TestHarness.Balancing;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers;
using OverlayNet.Vip.Balancers.Ebpf;
using OverlayNet.Vip.Balancers.Nft;

namespace OverlayNet.ClusterTests.Ebpf;

/// <summary>What users get from <c>auto</c>: eBPF in front, nft for what it cannot see.</summary>
public sealed class EbpfConformanceTests : BalancerConformance
{
    public EbpfConformanceTests()
        : base(new EbpfBeforeNft()) => Net.ReceiveVips();

    [Fact]
    public void Connections_are_the_first_writers()
    {
        var (client, servers) = Start(2, v6: false);
        var service = Net.Service(servers, TcpPort());
        Apply(service);
        VipTraffic.Spread(client.Namespace, Net.Vip4, 80, 20);
        var statistics = Balancer.ReadStatistics(Net.Config(service));
        Assert.Equal([10, 10], statistics.Where(row => row.Balancer == BalancerNames.Ebpf).Select(row => row.Connections!.Value));
    }

    /// <summary>The two writers as one, the way <see cref="BalancerSet"/> orders them.</summary>
    private sealed class EbpfBeforeNft : IBalancer
    {
        private const string NodePrefix = "ovt-";
        private static int _counter;
        private readonly string _node = $"{NodePrefix}{Environment.ProcessId}-conf{Interlocked.Increment(ref _counter)}";
        private readonly NftBalancer _nft = new();
        private readonly EbpfBalancer _ebpf;

        public EbpfBeforeNft() => _ebpf = new EbpfBalancer(_node);

        public string Name => _ebpf.Name;

        public BalancerAvailability Availability => _ebpf.Availability.Usable ? _nft.Availability : _ebpf.Availability;

        public string? Refuses(VipService service) => _ebpf.Refuses(service) ?? _nft.Refuses(service);

        public BalancerReport Apply(VipConfig config) => Both(_nft.Apply(Fallback(config)), _ebpf.Apply(config));

        public BalancerReport Observe(VipConfig config) => Both(_nft.Observe(Fallback(config)), _ebpf.Observe(config));

        public IReadOnlyList<RealServerStatistics> ReadStatistics(VipConfig config) =>
            [.. _nft.ReadStatistics(config), .. _ebpf.ReadStatistics(config)];

        public void Dispose()
        {
            _nft.Dispose();
            _ebpf.Dispose();
            // What the test left draining goes with its pins.
            OverlayNet.Kernel.Bpf.BpfFileSystem.RemoveDirectory($"{EbpfBalancer.PinRoot}/{_node}");
        }

        private static VipConfig Fallback(VipConfig config) =>
            config with { Networks = [.. config.Networks.Select(network => network with { ContainerServices = [] })] };

        private static BalancerReport Both(BalancerReport behind, BalancerReport front) => new()
        {
            Changes = [.. behind.Changes, .. front.Changes],
            Errors = [.. behind.Errors, .. front.Errors],
            NextDue = new[] { behind.NextDue, front.NextDue }.Min(),
        };
    }
}
