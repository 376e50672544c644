using Microsoft.Extensions.Logging;

namespace OverlayNet.Vip.Balancers;

/// <summary>All the writers of a node behind one Apply: chooses the path of each service and gives each writer its share. Safe to call from
/// several threads: they take turns.</summary>
/// <param name="ingress">Publishes ports once the VIPs are in place; null: none are published.</param>
/// <param name="flows">Deletes stale conntrack entries once all rules are in place; null: they stay.</param>
public sealed partial class BalancerSet(IReadOnlyList<IBalancer> writers, ILogger logger, string defaultBalancer = BalancerNames.Auto,
    IIngress? ingress = null, FlowReconciler? flows = null) : IDisposable
{
    private readonly Dictionary<string, string?> _said = [];
    private readonly Lock _turn = new();
    private Dictionary<string, NetworkPaths> _paths = [];
    private Dictionary<string, VipNetwork> _applied = [];

    /// <summary>
    /// Makes the kernel serve exactly this; safe to repeat at any time, and to be repeated when <see cref="VipReport.NextDue"/> has come.
    /// Writers behind come first: what a writer in front lets fall through finds its way from the start.
    /// </summary>
    public VipReport Apply(VipConfig config)
    {
        using var mine = _turn.EnterScope();
        foreach (var writer in writers)
            SayAvailability(writer);
        config = config with
        {
            Settled = config.Networks
                .Where(network => !config.Compares(network) && ReferenceEquals(network, _applied.GetValueOrDefault(network.Id)))
                .Select(network => network.Vni).ToHashSet(),
        };
        // An exception must leave nothing settled.
        _applied = [];
        _paths = Paths(config).ToDictionary(paths => paths.Network.Id);
        var report = ForEachWriter(config, write: true);
        var failed = report.Errors.Select(error => error.Network).ToHashSet();
        if (!failed.Contains("all"))
            _applied = config.Networks.Where(network => !failed.Contains(network.Name)).ToDictionary(network => network.Id);
        foreach (var change in report.Changes)
        {
            if (change.Repaired)
                Log.Repaired(logger, change.Balancer, change.Network, change.Where, change.What);
            else
                Log.Changed(logger, change.Balancer, change.Network, change.Where, change.What);
        }
        foreach (var error in report.Errors)
        {
            if (error.NamespaceGone)
                Log.Gone(logger, error.Balancer, error.Network, error.Where);
            else
                Log.Failed(logger, error.Balancer, error.Network, error.Where, error.Message);
        }
        return report;
    }

    /// <summary>What <see cref="Apply"/> would change; reads only.</summary>
    public VipReport Observe(VipConfig config)
    {
        using var mine = _turn.EnterScope();
        return ForEachWriter(config, write: false);
    }

    /// <summary>Counters of every usable writer; the flows of a real server are the sum over the writers.</summary>
    public IReadOnlyList<RealServerStatistics> ReadStatistics(VipConfig config)
    {
        using var mine = _turn.EnterScope();
        var paths = Paths(config);
        return
        [
            .. writers.Where(writer => writer.Availability.Usable).SelectMany(
                writer => writer.ReadStatistics(Share(config, paths, writer.Name))),
            .. ingress?.ReadStatistics(config) ?? [],
        ];
    }

    /// <summary>Whether this node would use IPVS, if it has it, as the only balancer of a service that does not ask for it.</summary>
    public bool DependsOnIpvs()
    {
        using var mine = _turn.EnterScope();
        return defaultBalancer == BalancerNames.Ipvs
            || writers.Any(writer => writer.Name != BalancerNames.Ipvs && !writer.Availability.Usable);
    }

    public void Dispose()
    {
        foreach (var writer in writers)
            writer.Dispose();
        ingress?.Dispose();
    }

    private VipReport ForEachWriter(VipConfig config, bool write)
    {
        var paths = Paths(config);
        var report = BalancerReport.Nothing;
        foreach (var writer in writers.Where(writer => writer.Availability.Usable).OrderBy(writer => writer.Name == BalancerNames.Ebpf))
        {
            try
            {
                var share = Share(config, paths, writer.Name);
                report = report.Then(write ? writer.Apply(share) : writer.Observe(share));
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                report = report.Then(new() { Errors = [new VipError(writer.Name, "all", null, "this node", e.Message)] });
            }
        }
        if (ingress is not null)
        {
            var share = config with { Networks = paths.ConvertAll(network => network.IngressShare) };
            report = report.Then(write ? ingress.Apply(share) : ingress.Observe(share));
        }
        if (write && flows is not null)
            report = report.Then(flows.Apply(Share(config, paths, BalancerNames.Nft), report));
        return new VipReport
        {
            Revision = config.Revision,
            Changes = report.Changes,
            Errors = report.Errors,
            Paths = [.. paths.SelectMany(network => network.Paths)],
            Balancers = writers.ToDictionary(writer => writer.Name, writer => writer.Availability),
            NextDue = report.NextDue,
        };
    }

    private List<NetworkPaths> Paths(VipConfig config) =>
    [
        .. config.Networks.Select(network =>
            _paths.GetValueOrDefault(network.Id) is var known && ReferenceEquals(known?.Network, network)
                ? known
                : new NetworkPaths(network, known?.Network.FallsBackToNft == network.FallsBackToNft ? known : null,
                    service => PathSelection.Choose(network.Id, service, writers, defaultBalancer, network.FallsBackToNft))),
    ];

    private static VipConfig Share(VipConfig config, List<NetworkPaths> paths, string writer) =>
        config with { Networks = paths.ConvertAll(network => network.ShareOf(writer)) };

    private void SayAvailability(IBalancer writer)
    {
        var reason = writer.Availability.Usable ? null : writer.Availability.Reason ?? "unavailable";
        if (_said.TryGetValue(writer.Name, out var before) && before == reason)
            return;
        _said[writer.Name] = reason;
        // Paths depend on which writers are usable.
        (_paths, _applied) = ([], []);
        if (reason is null)
            Log.Available(logger, writer.Name);
        else
            Log.Unavailable(logger, writer.Name, reason);
    }

    private static partial class Log
    {
        [LoggerMessage(LogLevel.Information, "balancer {Balancer} is usable")]
        internal static partial void Available(ILogger logger, string balancer);

        [LoggerMessage(LogLevel.Information, "balancer {Balancer} is not usable on this node: {Reason}")]
        internal static partial void Unavailable(ILogger logger, string balancer, string reason);

        [LoggerMessage(LogLevel.Debug, "balancer {Balancer} updated network {Network}, {Where}: {What}")]
        internal static partial void Changed(ILogger logger, string balancer, string network, string where, string what);

        [LoggerMessage(LogLevel.Warning, "balancer {Balancer} repaired an external change in network {Network}, {Where}: {What}")]
        internal static partial void Repaired(ILogger logger, string balancer, string network, string where, string what);

        [LoggerMessage(LogLevel.Debug, "balancer {Balancer}: network {Network}: namespace {Where} no longer exists")]
        internal static partial void Gone(ILogger logger, string balancer, string network, string where);

        [LoggerMessage(LogLevel.Error, "balancer {Balancer} failed to update network {Network}, {Where}: {Message}")]
        internal static partial void Failed(ILogger logger, string balancer, string network, string where, string message);
    }
}
