using System.Diagnostics.Metrics;

namespace OverlayNet.Daemon.Telemetry;

/// <summary>Counters of health checks, in the meter "OverlayNet".</summary>
internal static class HealthMetrics
{
    private static readonly Meter Meter = new("OverlayNet");

    /// <summary>By kind and outcome.</summary>
    public static Counter<long> Checks { get; } = Meter.CreateCounter<long>("overlaynet.health.checks", "{check}",
        "Health checks run by this node");

    /// <summary>From a probe's begin to its result.</summary>
    public static Histogram<double> Latency { get; } = Meter.CreateHistogram<double>("overlaynet.health.latency", "s",
        "Duration of health checks");

    /// <summary>How late checks began, the measure of a prober that cannot keep up.</summary>
    public static Histogram<double> Lateness { get; } = Meter.CreateHistogram<double>("overlaynet.health.lateness", "s",
        "Delay between the scheduled and the actual start of a health check");

    /// <summary>By the verdict that came.</summary>
    public static Counter<long> Verdicts { get; } = Meter.CreateCounter<long>("overlaynet.health.verdicts", "{verdict}",
        "Times that this node's health checks changed a backend to passing or failing");

    /// <summary>By state.</summary>
    public static Counter<long> Transitions { get; } = Meter.CreateCounter<long>("overlaynet.health.transitions", "{transition}",
        "Backend state changes recorded by this manager, by new state");

    /// <summary>By reason.</summary>
    public static Counter<long> Held { get; } = Meter.CreateCounter<long>("overlaynet.health.held", "{endpoint}",
        "Times that a backend was kept in service despite failed health checks, to guard against false mass failures");

    /// <summary>Endpoints taken out because clients fared badly with them.</summary>
    public static Counter<long> Ejections { get; } = Meter.CreateCounter<long>("overlaynet.health.ejections", "{endpoint}",
        "Backends ejected because client connections to them failed (passive health checks)");

    /// <summary>Reports of this node that no manager took.</summary>
    public static Counter<long> ReportsLost { get; } = Meter.CreateCounter<long>("overlaynet.health.reports.lost", "{report}",
        "Health reports that no manager accepted and that were sent again");
}
