using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Tools.Diagnosis;
using OverlayNet.Tools.Diagnosis.Checks;
using static OverlayNet.Contracts.DoctorChecks;

namespace OverlayNet.UnitTests.Tools.Diagnosis;

/// <summary>One fault gives one finding. Unless a finding says otherwise, node1 has made it.</summary>
public sealed class FindingGroupTests
{
    private const string Node1 = "node/node1", Node2 = "node/node2", Node3 = "node/node3";

    private static readonly Finding[] BlockedOnNode3 =
    [
        Summary(HealthEntry.Node, "node3", VxlanPath), Summary(HealthEntry.Service, "web", DoctorChecks.ServicePath),
        Summary(HealthEntry.Vip, "front", DoctorChecks.ServicePath), Summary(HealthEntry.Vip, "front", VipUnreachable),
        Found(BackendSilent, "web3", Node3), Found(PublishedPort, "8080", Node3), Found(VxlanPath, "app to node3", Node3),
        Found(VxlanPath, "data to node3", Node3),
    ];

    [Fact]
    public void A_blocked_port_on_another_node_is_one_fault() => AssertCauses(BlockedOnNode3, "vxlan.path app to node3");

    [Fact]
    public void A_blocked_port_on_this_node_is_one_fault() => AssertCauses(
    [
        Summary(HealthEntry.Node, "node1", VxlanPath), Summary(HealthEntry.Service, "web", DoctorChecks.ServicePath),
        Found(BackendSilent, "web2", Node2), Found(VxlanPath, "app to node2", Node2), Found(VxlanPath, "app to node3", Node3),
        Found(FirewallVxlan, "UDP 4789", Node2, Node3),
    ], "firewall.vxlan UDP 4789");

    [Fact]
    public void The_summary_joins_the_broken_paths_of_a_node_that_is_cut_off() => AssertCauses(
        [Summary(HealthEntry.Node, "node1", VxlanPath), Found(VxlanMtu, "app to node2", Node2), Found(VxlanMtu, "app to node3", Node3)],
        "vxlan.mtu app to node2");

    [Fact]
    public void A_dead_host_is_one_fault() => AssertCauses(
    [
        Found(ServiceDown, "web"), Found(BackendSilent, "db3", Node3), Found(VxlanPath, "app to node3", Node3, Subjects.HostUnreachable),
        Found(TunnelPeerSilent, "node3"), Summary(HealthEntry.Manager, "node3", ManagerDown), Found(DoctorChecks.NodeLag, "node3", Node3),
        Found(PublishedFiltered, "8080", Node1, Node3), Found(NodeSilent, "node3", Node3),
    ], "node.silent node3");

    [Fact]
    public void The_dead_host_of_the_only_manager_is_one_fault() => AssertCauses(
    [
        Found(RegistryLag, "192.0.2.2:7373", Subjects.Managers), Found(WithdrawalsPending, "web1"), Found(BackendSilent, "web2", Node2),
        Found(VxlanPath, "app to node2", Node2, Subjects.HostUnreachable, Subjects.Managers),
    ], "vxlan.path app to node2");

    [Fact]
    public void Findings_without_a_remedy_are_not_taken_for_one_fault() => AssertCauses(
        [Found(DnsUpstream, "192.0.2.53") with { Remedy = null }, Found(DnsUpstream, "192.0.2.54") with { Remedy = null }],
        "dns.upstream 192.0.2.53", "dns.upstream 192.0.2.54");

    [Fact]
    public void A_lost_quorum_is_one_fault() => AssertCauses(
    [
        Found(NodeSilent, "node2", Node2), Found(NodeSilent, "node3", Node3), Summary(HealthEntry.Manager, "node2", ManagerDown),
        Found(VipUnheld, "front"), Found(EndpointsPending, "web1"), Found(RegistryMajority, "managers"),
    ], "registry.majority managers");

    [Fact]
    public void A_dead_upstream_server_is_one_fault_on_all_nodes_that_use_it() => AssertCauses(
    [
        Summary(HealthEntry.Node, "node2", NodeDegraded), Summary(HealthEntry.Node, "node1", NodeDegraded),
        Summary(HealthEntry.Node, "node3", NodeDegraded), Found(DnsNoUpstream, "corp.example"), Found(DnsUpstream, "192.0.2.53"),
    ], "dns.upstream 192.0.2.53");

    [Fact]
    public void Another_machine_with_a_floating_VIP_is_one_fault() => AssertCauses(
        [Summary(HealthEntry.Vip, "front", VipTwoOwners), Found(HostAddressConflict, "192.0.2.100", Subjects.Vip("front"))],
        "host.address-conflict 192.0.2.100");

    [Fact]
    public void In_a_split_brain_the_firewall_is_the_cause_and_the_other_holder_is_no_stranger() => AssertCauses(
    [
        Found(HostAddressConflict, "192.0.2.100", Subjects.Vip("plain")),
        Found(VipTwoOwners, "plain", Subjects.Vip("plain"), Subjects.SplitBrain), Found(FirewallVrrp, "plain"),
    ], "firewall.vrrp plain");

    [Fact]
    public void Probes_that_one_rule_drops_are_one_fault() => AssertCauses(
    [
        Found(VxlanPath, "app to node2", Node2, Subjects.Drop("rule 1")), Found(ApiPath, "TCP 7373", Node2, Subjects.Drop("rule 1")),
        Found(DnsUpstream, "192.0.2.53", Subjects.Drop("rule 2")),
    ], "api.path TCP 7373", "dns.upstream 192.0.2.53");

    [Fact]
    public void Lost_egress_explains_external_backends_and_no_others() => AssertCauses(
    [
        Found(BackendSilent, "legacy", Subjects.External), Found(BackendSilent, "web2", Node2), Found(OutsideLost, "app"),
        Found(NatMissing, "app"),
    ], "backend.silent web2", "nat.missing app");

    [Fact]
    public void A_host_that_reaches_no_other_is_one_fault_with_everything_behind_its_uplink() => AssertCauses(
    [
        Found(VxlanPath, "app to node2", Node2, Node1, Subjects.HostUnreachable), Found(DnsUpstream, "192.0.2.53"),
        Found(VxlanPath, "app to node3", Node3, Node1, Subjects.HostUnreachable), Found(BackendSilent, "legacy", Subjects.External),
        Found(RegistryLag, "managers", Subjects.Managers), Found(StoreUnavailable, "node1"),
    ], "vxlan.path app to node2");

    [Fact]
    public void Lost_full_size_packets_do_not_explain_a_backend_that_ignores_small_ones() => AssertCauses(
        [Found(VxlanMtu, "app to node2", Node2), Found(BackendSilent, "web2", Node2)], "backend.silent web2", "vxlan.mtu app to node2");

    [Fact]
    public void Two_nodes_that_are_cut_off_are_two_faults() => AssertCauses(
        [Summary(HealthEntry.Node, "node2", VxlanPath), Summary(HealthEntry.Node, "node3", VxlanPath)],
        "vxlan.path node2", "vxlan.path node3");

    [Fact]
    public void Separate_faults_stay_apart()
    {
        // A stopped daemon breaks no path, a rule about one node cuts off no other, and db's backend fails on a node that works.
        Finding[] found =
        [
            Found(NodeSilent, "node3", Node3), Found(VxlanPath, "app to node3", Node3), Found(FirewallVxlan, "UDP 4789", Node2),
            Found(ServiceDown, "db"),
        ];
        AssertCauses(found, "service.down db", "node.silent node3", "vxlan.path app to node3", "firewall.vxlan UDP 4789");
        Assert.Equal((true, false), (Causes.StopsOverlay(found[2], "node2"), Causes.StopsOverlay(found[2], "node3")));
    }

    [Fact]
    public void Errors_come_first_and_of_these_what_users_meet() => AssertCauses(
    [
        Found(LinkDown, "vx0 of network app", Subjects.VxlanDevice), Found(LinkDown, "client1"), Found(VxlanPort, "UDP 4789"),
        Found(VxlanPath, "app to node2", Node2), Found(DoctorChecks.ServiceBackend, "db"), Found(ServiceDown, "shop"),
    ], "service.down shop", "link.down client1", "vxlan.port UDP 4789", "service.backend db");

    [Fact]
    public void A_node_whose_name_is_a_word_of_a_message_is_not_explained_by_that() => AssertCauses(
        [Found(HostRoute, "node2", Node2) with { Message = "this host cannot reach node2" }, Found(NodeSilent, "host", "node/host")],
        "host.route node2", "node.silent host");

    [Fact]
    public void A_report_lists_every_finding_and_each_effect_names_its_cause()
    {
        var listed = FindingGroup.Fold(BlockedOnNode3, "node1");

        Assert.Equal(BlockedOnNode3.Length, listed.Count);
        Assert.Null(listed[0].Cause);
        Assert.All(listed.Skip(1), effect => Assert.Equal(new FindingReference("vxlan.path", "app to node3"), effect.Cause));
    }

    [Fact]
    public void A_fault_takes_few_lines_however_many_effects_it_has()
    {
        Finding[] found = [.. BlockedOnNode3, .. Enumerable.Range(0, 200).Select(index => Found(BackendSilent, $"b{index}", Node3))];

        var lines = Lines(found, verbose: false);

        Assert.InRange(lines.Length, 5, 15);
        Assert.StartsWith("error: vxlan.path app to node3", lines[0], StringComparison.Ordinal);
        Assert.Contains("  effect: backend.silent web3: message (also b0, b1, b2, b3, b4 and 195 more)", lines);
        Assert.Equal("node node1: 0 checks, 1 error, 0 warnings", lines[^1]);
        Assert.Equal(found.Length, Lines(found, verbose: true).Count(line => line.Contains("remedy: ", StringComparison.Ordinal)));
    }

    [Fact]
    public void Many_faults_of_one_kind_are_counted_and_only_the_first_are_shown()
    {
        var lines = Lines(Enumerable.Range(0, 40).Select(index => Found(FdbMissing, $"c{index}")), verbose: false);

        Assert.Equal("error: fdb.missing also for c3, c4, c5, c6, c7 and 32 more; --verbose shows them", lines[9]);
        Assert.Equal(["node node1: 0 checks, 40 errors, 0 warnings"], lines[10..]);
    }

    [Fact]
    public void A_fault_is_as_severe_as_its_worst_effect() => Assert.StartsWith("error: firewall.api",
        Lines([Found(FirewallApi, "TCP 7373", Node2).AsWarning(), Found(NodeSilent, "node2", Node2)], verbose: false)[0],
        StringComparison.Ordinal);

    private static Finding Found(DoctorCheck check, string @object, params string[] subjects) =>
        check.Found(@object, "message", "evidence", $"repair {@object}").Concerning(subjects);

    private static Finding Summary(string kind, string name, DoctorCheck check) => SummaryFindings.Of(new HealthSummary
    {
        Entries =
        [
            new HealthEntry
            {
                Kind = kind, Id = name, Name = name, State = HealthState.Degraded, Reason = check.Id, Check = check.Id,
                Since = DateTimeOffset.UnixEpoch,
            },
        ],
    }, DateTimeOffset.UnixEpoch.AddHours(1)).Single();

    private static void AssertCauses(IEnumerable<Finding> found, params string[] causes) => Assert.Equal(causes,
        FindingGroup.Of(found.Select(new RegistrySubjects(Registry()).AddTo), "node1")
            .Select(fault => $"{fault.Cause.Check} {fault.Cause.Object}"));

    private static string[] Lines(IEnumerable<Finding> found, bool verbose)
    {
        using var output = new StringWriter();
        DoctorView.Write(output, new DoctorReport { Node = "node1", Findings = [.. found] }, verbose);
        return output.ToString().Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }

    /// <summary>Three managers. On node3, the backend of web is unreachable, and that of db fails its own check.</summary>
    private static RegistrySnapshot Registry() => new()
    {
        ClusterId = "c",
        ClusterDomain = "overlay.internal",
        Nodes =
        [
            .. Enumerable.Range(1, 3).Select(index =>
                new Node { Id = $"n{index}", Name = $"node{index}", Dc = "dc1", Address = IPAddress.Loopback, Role = NodeRole.Manager }),
        ],
        Services = [new Service { Id = "web", Name = "web", NetworkId = "w1" }, new Service { Id = "db", Name = "db", NetworkId = "w1" }],
        Endpoints = [BackendOf("web", EndpointState.Unreachable), BackendOf("db", EndpointState.Unhealthy)],
    };

    private static Endpoint BackendOf(string service, EndpointState state) =>
        new() { Id = service, Name = $"{service}3", NodeId = "n3", NetworkId = "w1", ServiceId = service, Mac = "", State = state };
}
