using System.Security.Cryptography;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Machine;
using OverlayNet.Dns;
using OverlayNet.Dns.InKernel;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Agent;

/// <summary>Sets up what a node can do without, and says why if its kernel cannot have it.</summary>
internal sealed partial class OptionalFeatures(DaemonOptions options, TimeProvider time, ILogger<OptionalFeatures> logger)
{
    public (TunnelKeys?, KernelFeature) OpenTunnelKeys(string nodeId)
    {
        var (feature, userspace) = KernelFeatures.ProbeTunnel(options.TunnelUserspace);
        if (userspace)
            Log.Userspace(logger);
        try
        {
            return (feature.Present ? new TunnelKeys(options, nodeId, userspace, time.GetUtcNow()) : null, feature);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return (null,
                feature with { Present = false, Otherwise = $"cannot create a WireGuard key ({e.Message}); fix the error and restart" });
        }
    }

    /// <returns>Null where it is not wanted or not possible, and the feature that makes it possible; none where it is not wanted.</returns>
    public (KernelAnswers? Answers, KernelFeature[] Feature) MakeKernelAnswers()
    {
        const string feature = "dns-in-kernel";
        // What is to be seen must come by the daemon.
        if (!options.DnsInKernel || options.DnsLogEvery > 0 || options.DnstapFile is not null)
            return (null, []);
        try
        {
            return (new KernelAnswers(new DnsServerOptions().ClientQueriesPerSecond, time), [new KernelFeature(feature, false, true, "")]);
        }
        catch (KernelException e)
        {
            return (null,
                [new KernelFeature(feature, false, false,
                    $"the daemon answers all DNS queries itself, because in-kernel answers are unavailable: {e.Message}")]);
        }
    }

    /// <summary>What the node's settings turn on, where managers need to know it.</summary>
    public KernelFeature[] Configured => options.ConsulListen is null ? [] : [new KernelFeature(Catalog.ListenerFeature, false, true, "")];

    public void LogMissing(IEnumerable<KernelFeature> features)
    {
        foreach (var missing in features.Where(feature => !feature.Present))
            Log.Missing(logger, missing.Name, missing.Otherwise);
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Warning, "kernel: feature {Feature} is missing; {Otherwise}")]
        public static partial void Missing(ILogger logger, string feature, string otherwise);

        [LoggerMessage(3, LogLevel.Warning, "encryption uses wireguard-go, which needs about 60 times the CPU of an unencrypted network")]
        public static partial void Userspace(ILogger logger);
    }
}
