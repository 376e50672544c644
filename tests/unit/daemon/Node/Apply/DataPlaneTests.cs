using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Apply;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using OverlayNet.Overlay;
using OverlayNet.Vip;
using OverlayNet.Vip.Balancers;
using OverlayReport = OverlayNet.Overlay.OverlayReport;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Apply;

/// <summary>
/// The order of the parts: nothing may point at what is not there yet, or not any more. The fakes write down what each part has after a
/// step that changed it, endpoints by the last part of their address.
/// </summary>
public sealed class DataPlaneTests
{
    private static readonly HashSet<string> NoneGone = [];
    private static readonly Endpoint Here = Endpoint("e11", NodeA, 11), There = Endpoint("e12", NodeB, 12), Another = Endpoint("e13", NodeB,
        13);
    private readonly Steps _steps = new();
    private readonly DataPlane _plane;
    private PlanInput _input = InputOf(Snapshot.Empty);
    private long _revision = 7;

    public DataPlaneTests()
    {
        var time = new ManualTime();
        var balancers = new BalancerSet([new FakeBalancer(_steps)], NullLogger.Instance);
        _plane = new DataPlane(new FakeOverlay(_steps), balancers, new FakeDns(_steps), _ => { }, (_, _, _, _, _) => { },
            new AppliedTraces(), time, NullLogger<DataPlane>.Instance);
    }

    [Fact]
    public void What_comes_has_its_path_first_then_its_balancer_then_its_name()
    {
        Assert.Equal(["paths 11", "balancer 11", "names"], Apply(Here));
        Assert.Equal(["paths 11 12", "balancer 11 12", "names"], Apply(Here, There));
    }

    [Fact]
    public void Balancers_are_applied_again_with_the_same_plan_until_a_missing_namespace_is_there()
    {
        var input = InputOf(With([Own(NodeA, 2), Here]));
        int CallsOfOneApply()
        {
            _steps.BalancerCalls = 0;
            Assert.Empty(_plane.Apply(input, Resync.None).Errors);
            return _steps.BalancerCalls;
        }

        _steps.NamespaceMissing = true;
        CallsOfOneApply();
        _steps.NamespaceMissing = false;

        Assert.Equal(1, CallsOfOneApply());
        Assert.Equal(0, CallsOfOneApply());
    }

    [Fact]
    public void What_goes_loses_its_name_first_then_its_balancer_then_its_path()
    {
        Apply(Here, There);

        Assert.Equal(["names", "balancer 11", "paths 11"], Apply(Here));
    }

    [Fact]
    public void Where_one_comes_and_another_goes_both_have_paths_until_the_names_have_changed()
    {
        Apply(Here, There);

        Assert.Equal(["paths 11 12 13", "balancer 11 13", "names", "paths 11 13"], Apply(Here, Another));
    }

    [Fact]
    public void An_endpoint_that_is_gone_is_left_out_before_the_registry_knows()
    {
        Apply(Here, There);

        Assert.Equal(["names", "balancer 12", "paths 12"], Apply([Here.Id], Here, There));
    }

    [Fact]
    public void After_a_part_has_failed_everything_is_compared()
    {
        Apply(Here);
        _steps.Failure = new IOException("no space left on device");
        Assert.Throws<IOException>(() => Apply(Here, There));
        _steps.Failure = null;

        Apply(Here, There);

        Assert.True(_steps.Whole);
    }

    [Fact]
    public void What_could_not_be_applied_is_not_reported_again_as_a_difference()
    {
        var network = With([]).Networks.Values.First().Name;
        _steps.Errors = [new(network, "create vx0", "File exists")];
        _steps.Differences = [new(network, "create vx0"), new(network, "create"), new("other", "create vx0")];
        Apply(Here);

        Assert.Equal([("overlay", network, "create"), ("overlay", "other", "create vx0")], _plane.Observe(_input));
    }

    private List<string> Apply(params Endpoint[] endpoints) => Apply(NoneGone, endpoints);

    private List<string> Apply(HashSet<string> gone, params Endpoint[] endpoints)
    {
        _steps.Done.Clear();
        var snapshot = With([Own(NodeA, 2), .. endpoints]);
        _input = _input with { Snapshot = snapshot.Apply(new WatchMessage { Revision = ++_revision }), Suppressed = gone };
        var outcome = _plane.Apply(_input, Resync.None);
        Assert.Equal(_revision, outcome.Revision);
        return [.. _steps.Done];
    }

    private sealed class Steps
    {
        private readonly Dictionary<string, string> _has = [];

        public List<string> Done { get; } = [];
        public Exception? Failure { get; set; }
        public bool NamespaceMissing { get; set; }
        public int BalancerCalls { get; set; }
        public List<OverlayError> Errors { get; set; } = [];
        public List<OverlayChange> Differences { get; set; } = [];

        /// <summary>The last application of the overlay compared everything.</summary>
        public bool Whole { get; set; }

        public void Reach(string part, IEnumerable<IPAddress?> addresses)
        {
            var now = string.Join(' ', addresses.Select(address => address!.GetAddressBytes()[3]).Order());
            if (_has.GetValueOrDefault(part) == now)
                return;
            _has[part] = now;
            Done.Add($"{part} {now}");
        }
    }

    private sealed class FakeOverlay(Steps steps) : IOverlay
    {
        private static readonly OverlayReport Nothing = new()
        {
            Changes = [],
            Errors = [],
            Endpoints = new Dictionary<string, EndpointReport>(),
        };

        public OverlayReport Apply(OverlayConfig config) => Reach(config, whole: true);

        public OverlayReport ApplyChange(OverlayConfig before, OverlayConfig after, OverlayScope? compare) => Reach(after, whole: false);

        public OverlayReport Plan(OverlayConfig config) => Nothing with { Changes = steps.Differences, Errors = steps.Errors };

        private OverlayReport Reach(OverlayConfig config, bool whole)
        {
            if (steps.Failure is { } failure)
                throw failure;
            steps.Whole = whole;
            steps.Reach("paths",
                config.Networks.SelectMany(
                    network => network.Endpoints.Select(endpoint => endpoint.Address4)
                        .Concat(network.Remotes.Select(remote => remote.Addresses[0]))));
            return Nothing with { Errors = steps.Errors };
        }
    }

    private sealed class FakeBalancer(Steps steps) : IBalancer
    {
        public string Name => BalancerNames.Nft;

        public BalancerAvailability Availability { get; } = new(true);

        public string? Refuses(VipService service) => null;

        public BalancerReport Apply(VipConfig config)
        {
            steps.Reach("balancer", config.Networks.SelectMany(network => network.Services).SelectMany(service => service.RealServers)
                .Select(server => server.Address4));
            steps.BalancerCalls++;
            return steps.NamespaceMissing
                ? new BalancerReport { Errors = [new VipError(Name, config.Networks[0].Name, null, "a container", "missing", true)] }
                : BalancerReport.Nothing;
        }

        public BalancerReport Observe(VipConfig config) => BalancerReport.Nothing;

        public IReadOnlyList<RealServerStatistics> ReadStatistics(VipConfig config) => [];

        public void Dispose()
        {
        }
    }

    private sealed class FakeDns(Steps steps) : IDnsPart
    {
        public void Resume(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks, IReadOnlyList<RedirectedContainer> containers)
        {
        }

        public IReadOnlyList<DnsFailure>? Apply(DnsConfig config, IReadOnlyList<AnsweredNetwork> networks,
            IReadOnlyList<RedirectedContainer> containers, bool whole)
        {
            steps.Done.Add("names");
            return null;
        }

        public void Clear()
        {
        }
    }
}
