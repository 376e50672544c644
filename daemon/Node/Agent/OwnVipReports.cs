using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Agent;

/// <summary>Reads this node's <see cref="VipMemberReport"/>s from the current state of its floating VIPs.</summary>
internal static class OwnVipReports
{
    /// <returns>In a stable order. An eligible fenced node without a failure has nothing to report.</returns>
    public static List<VipMemberReport> Of(FloatingVipRunner runner, Snapshot snapshot) =>
    [
        .. snapshot.Vips.Values.Select(vip => Of(runner, vip))
            .Where(report => report.Plain || report.Ineligible || report.TakeoverFailure is not null)
            .OrderBy(report => report.VipId, StringComparer.Ordinal),
    ];

    public static VipMemberReport Of(FloatingVipRunner runner, FloatingVip vip) => runner.Instance(vip.LeaseSet) is { } instance
        ? new VipMemberReport
        {
            VipId = vip.Id,
            Master = instance is { Fenced: null, Holds: true },
            Plain = instance.Fenced is null,
            Ineligible = instance.Priority.Priority == 0,
            TakeoverFailure = instance.TakeoverFailure(vip.Id),
        }
        : new VipMemberReport { VipId = vip.Id, Ineligible = runner.Refusal(vip.LeaseSet) is not null };
}
