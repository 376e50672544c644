using System.Net;
using System.Text.Json;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Federation;
using OverlayNet.Daemon.Health;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Metrics;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Dns;
using OverlayNet.Dns.Table;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Selections;
using OverlayNet.UnitTests.Tools.Capture;
using OverlayNet.Tools.Diagnosis.Checks;
using OverlayNet.Tools.Diagnosis.Trace;
using OverlayNet.UnitTests.Tools;
using static OverlayNet.Contracts.EndpointState;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Backends;

/// <summary>Every consumer of backends, compared with what <see cref="BackendScenario"/> expects.</summary>
public sealed class BackendAgreementTests
{
    private static readonly DateTimeOffset Now = DateTimeOffset.FromUnixTimeMilliseconds(1_750_000_000_000);
    private static readonly BackendScenario AllHealthy = new(Healthy, Healthy, Healthy, Healthy, Imported: true, false, 0);

    [Fact]
    public async Task Every_consumer_agrees_on_every_origin_in_every_state()
    {
        using var directory = new TempDirectory();
        var (socket, current) = (directory.File("api.sock"), AllHealthy);
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.Services.Configure<SocketTransportOptions>(LocalSocket.Configure);
        builder.WebHost.ConfigureKestrel(options => options.ListenLocal(socket));
        await using var app = builder.Build();
        ManagerApi.Map(app,
            new ManagerApiServices(null, null, null) { ReadFrom = () => current.Build(), PeerRoutes = () => current.Routes });
        await app.StartAsync();

        foreach (var scenario in BackendScenario.Sample(seed: 36))
        {
            current = scenario;
            var snapshot = scenario.Build();
            try
            {
                CheckBalancerAndOffer(scenario, snapshot);
                CheckNamesAndHealth(scenario, snapshot);
                CheckConsul(scenario, snapshot);
                CheckMonitoring(scenario, snapshot);
                CheckDoctor(scenario, snapshot);
                await CheckCommandsAsync(scenario, socket);
            }
            catch (Xunit.Sdk.XunitException e)
            {
                throw new InvalidOperationException(scenario.ToString(), e);
            }
        }
    }

    [Fact]
    public void Consul_lists_an_external_backend_under_a_node_of_its_own()
    {
        var catalog = new ConsulCatalog(AllHealthy.Build());

        var instance = Assert.Single(catalog.Node(BackendScenario.ExternalAddress)!.Services.Values);

        Assert.Equal((BackendScenario.ExternalAddress, 9090), (instance.Address, instance.Port));
        Assert.Equal(["a", "b", BackendScenario.ExternalAddress, "west"], catalog.Nodes.Select(node => node.Name));
        Assert.Equal(["a", "b"], catalog.Members.Select(node => node.Name));
        Assert.Equal([$"service:{instance.ID}"], catalog.ChecksOnNode(BackendScenario.ExternalAddress).Select(check => check.CheckID));
    }

    [Fact]
    public void A_service_s_capture_includes_backends_of_every_origin()
    {
        var view = new ClusterView(AllHealthy.Build().ToContract());
        var selection = Selection.Of(new CaptureTarget { Service = "web" }, view, NodeA, _ => false);
        var port = new CaptureInterface(new CaptureOrigin("test", isLive: true), "client", LinkType.Ethernet) { NetworkLink = "ve1" };
        var backends = ServiceBackends.Of(view.Snapshot, view.Snapshot.Services.Single(service => service.Id == Web)).All;

        Assert.All(BackendScenario.Addresses, address =>
        {
            var target = backends.Single(backend => $"{backend.Address}" == address).Port is > 0 and var own ? own : 80;
            var syn = Frames.Tcp(address.Contains(':') ? "2001:db8:5::9" : "203.0.113.9", address, 40000, target, Traffic.Syn);
            Assert.True(selection.Contains(Traffic.Captured(syn, port), view));
        });
    }

    [Fact]
    public void Passive_signs_are_counted_for_a_further_service()
    {
        var snapshot = AllHealthy.Build();

        Assert.Equal($"further/{Web}", PassiveSigns.Targets(snapshot)[IPAddress.Parse(BackendScenario.FurtherAddress)]);
    }

    [Fact]
    public void A_change_of_one_container_keeps_the_plans_of_the_other_backends()
    {
        var (before, planner) = (AllHealthy.Build(), new DnsPlanner());
        var was = DnsOf(planner, before).Endpoints;

        var now = DnsOf(planner, before.With([before.Endpoints["first"] with { Weight = 2 }])).Endpoints;

        Assert.Equal(["first"], now.Except<DnsEndpoint>(was, ReferenceEqualityComparer.Instance).Select(endpoint => endpoint.Id));
    }

    private static DnsService DnsOf(DnsPlanner planner, Snapshot snapshot) =>
        planner.Plan(InputOf(snapshot, NodeA, Now)).Networks[0].Services.Single(service => service.Name == "web");

    private static void AssertSame(IEnumerable<string> expected, IEnumerable<string> actual) =>
        Assert.Equal(expected.Order(StringComparer.Ordinal), actual.Order(StringComparer.Ordinal));

    private static void CheckBalancerAndOffer(BackendScenario scenario, Snapshot snapshot)
    {
        var input = InputOf(snapshot, NodeA, Now);
        var plan = VipPlanner.Plan(input with { Node = input.Node with { PeerRoutes = scenario.Routes } }).Networks[0].Services;
        var servers = plan.Single(service => service.Id == Web).RealServers.Where(server => server.Weight > 0);
        AssertSame(scenario.ViaVip.Select(one => $"{one} {scenario.WeightOf(one)} {(one == BackendScenario.ExternalAddress ? 9090 : 0)}"),
            servers.Select(server => $"{server.Address4 ?? server.Address6} {server.Weight} {server.Port}"));

        var offered = Offers.For(snapshot, snapshot.PeerNamed("west")!, "", Now, null).Services.Single();
        Assert.Equal(scenario.OwnPanic, offered.Panic);
        foreach (var (number, container) in new[] { (1, BackendScenario.FirstAddress), (2, BackendScenario.FurtherAddress) })
            Assert.Equal(scenario.Direct.Intersect([container, BackendScenario.ExternalAddress]).Sum(scenario.WeightOf),
                offered.Servers.Where(server => server.Node == number).Sum(server => server.Weight));
        Assert.Equal(offered.Servers.Where(server => server.Node == 1).Sum(server => server.Weight),
            plan.Single(service => service.Id == $"{Web}@west").RealServers.Sum(server => server.Weight));
    }

    private static void CheckNamesAndHealth(BackendScenario scenario, Snapshot snapshot)
    {
        AssertSame(scenario.Direct, Contributions.Serving(DnsOf(new DnsPlanner(), snapshot))
            .Select(endpoint => endpoint.Addresses[0].ToString()));
        AssertSame(
            scenario.Own.Select(one => $"{one} {BackendScenario.PortOf(one)} {scenario.StateOf(one) is Healthy or Recovering}"),
            new[] { NodeA, NodeB }.SelectMany(node => CheckPlan.Of(snapshot, node, []).Values)
                .Select(check => $"{check.Address} {check.Port} {check.InUse}").Distinct());
    }

    private static void CheckConsul(BackendScenario scenario, Snapshot snapshot)
    {
        string[] vip = scenario.Imported ? ["10.96.0.10:80"] : [];
        var passingVip = vip.Where(_ => scenario.ViaVip.Count > 0).ToList();
        AssertSame(scenario.Own.Select(WithPort).Concat(vip), Instances(null, "web", onlyPassing: false));
        AssertSame(scenario.Direct.Select(WithPort).Concat(passingVip), Instances(null, "web", onlyPassing: true));
        AssertSame(passingVip, Instances("west", "theirs", onlyPassing: true));

        static string WithPort(string address) => $"{address}:{BackendScenario.PortOf(address)}";

        IEnumerable<string> Instances(string? dc, string name, bool onlyPassing) => new ConsulCatalog(snapshot, dc, null, scenario.Routes)
            .Instances(name, [], onlyPassing).Select(entry => $"{entry.Service.Address}:{entry.Service.Port}");
    }

    private static void CheckMonitoring(BackendScenario scenario, Snapshot snapshot)
    {
        using var metrics = new MetricsPage();
        var page = new Exposition();
        metrics.OfCatalog(page, snapshot, scenario.Routes);
        foreach (var (name, value) in new[] { ("endpoints", scenario.Total), ("endpoints_serving", scenario.HealthyCount),
            ("panic", scenario.InPanic ? 1 : 0) })
            Assert.Contains($"overlaynet_service_{name}{{network=\"app\",service=\"web\"}} {value}", page.ToString().Split('\n'));

        var status = StatusBuilder.OfService(snapshot, snapshot.Services[Web], scenario.Routes, null);
        Assert.Equal((scenario.HealthyCount, scenario.FailingCount, scenario.Total), (status.Healthy, status.Failing, status.Total));

        AssertSame(
            scenario.Own.Select(one => $"{new IPEndPoint(IPAddress.Parse(one), BackendScenario.PortOf(one))} {scenario.HealthOf(one)}"
                .ToLowerInvariant()),
            PrometheusTargets.Of(snapshot, "web", null, null)
                .Select(group => $"{group.Targets[0]} {group.Labels["__meta_overlaynet_state"]}"));
    }

    private static void CheckDoctor(BackendScenario scenario, Snapshot snapshot)
    {
        Assert.Equal(scenario.Peer != Healthy, PeerFindings.OfServices(snapshot, scenario.Routes).Any());
        // The CLI's own checks have no routes, and rely on the finding above.
        if (scenario.Peer == Unreachable)
            return;
        var failing = scenario.Candidates.Count(one => scenario.StateOf(one) is Unhealthy or Unreachable);
        Assert.Equal(failing == 0 ? [] : failing == scenario.Candidates.Count && scenario.InPanic ? ["service.down"] : ["service.backend"],
            ServiceChecks.Judge(snapshot.ToContract(), Now).Select(found => found.Finding.Check));
        var destination = TraceDestination.Of(snapshot.ToContract(), Net, IPAddress.Parse("10.96.0.10"));
        AssertSame(scenario.ViaVip.Intersect(scenario.Own), destination.Backends.Select(backend => $"{backend.Address}"));
        Assert.Equal(scenario.InPanic, destination.InPanic);
    }

    private static async Task CheckCommandsAsync(BackendScenario scenario, string socket)
    {
        var list = await Cli.Run(["--socket", socket, "service", "ls"]);
        Assert.Matches(new Regex($"^{Web} .* {scenario.HealthyCount}/{scenario.Total} ", RegexOptions.Multiline), list.Output + list.Error);

        var json = await Cli.Run(["--socket", socket, "service", "backends", "--json", "web"]);
        var reports = JsonSerializer.Deserialize(json.Output, OverlayNetJson.Default.ListBackendReport)!;
        AssertSame(
            BackendScenario.Addresses.Select(one =>
                $"{one} {scenario.OriginOf(one)} {scenario.HealthOf(one)} {(scenario.ViaVip.Contains(one) ? scenario.WeightOf(one) : 0)}"),
            reports.Select(report => $"{report.Address4 ?? report.Address6} {report.Origin} {report.State} {report.Balanced}"));
    }
}
