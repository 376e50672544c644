using OverlayNet.Contracts;
using OverlayNet.Tools.Commands;

namespace OverlayNet.UnitTests.Tools;

public sealed class StatusVerdictTests
{
    private static readonly StatusReport Healthy = new()
    {
        Daemon = "running",
        NodeId = "a",
        ManagersReachable = true,
        Missing = ["ipvs: nftables balances instead"],
        Parts = [new() { Name = "dns" }],
        Health = new() { Entries = [Entry(HealthEntry.Service, "new", HealthState.Ok) with { Idle = true }] },
    };

    [Fact]
    public void An_idle_service_and_a_kernel_fallback_need_no_attention()
    {
        using var output = new StringWriter();

        StatusView.Write(output, Healthy);

        Assert.StartsWith("Verdict:  ok, nothing needs attention\n\nDaemon:", output.ToString());
    }

    [Fact]
    public void Causes_come_before_effects() => Assert.Equal(
        [
            "4 problems need attention", "- no manager is reachable, so changes are refused", "- overlay has failed on this node: no vxlan",
            "- peers is degraded on this node: west is away", "- floating VIP front is down (last known): why",
            "Run 'overlaynet doctor' for causes and remedies.",
        ],
        StatusVerdict.Lines(Healthy with
        {
            ManagersReachable = false,
            Parts = [new() { Name = "peers", Ok = false, RemoteFault = true, Detail = "west is away" },
                new() { Name = "overlay", Ok = false, LastError = "no vxlan" }],
            Health = new() { StaleReason = "no manager", Entries = [Entry(HealthEntry.Vip, "front", HealthState.Down)] },
        }));

    [Fact]
    public void A_long_list_is_cut()
    {
        var lines = StatusVerdict.Lines(Healthy with
        {
            Health = new() { Entries = [.. Enumerable.Range(0, 100).Select(n => Entry(HealthEntry.Node, $"n{n}", HealthState.Down))] },
        }).ToList();

        Assert.Equal(("100 problems need attention", "- and 95 more in the tables below", 8), (lines[0], lines[^2], lines.Count));
    }

    [Fact]
    public void A_host_outside_any_cluster_is_not_ok() =>
        Assert.Equal(["1 problem needs attention", "- this host has not joined a cluster"],
            StatusVerdict.Lines(new() { Daemon = "running" }));

    private static HealthEntry Entry(string kind, string name, HealthState state) =>
        new() { Kind = kind, Id = name, Name = name, State = state, Reason = "why" };
}
