using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Applies all the changed settings that can change while the daemon runs, or none of them.</summary>
/// <param name="member">Null: the node is not a member. The caller keeps that from changing.</param>
internal sealed partial class ConfigurationReload(
    RunningConfiguration configuration, OptionalListeners listeners, Member? member, Action restartTracing, ILogger logger)
{
    /// <exception cref="RegistryException">400: the file is invalid, or a new listener cannot be opened.</exception>
    public async Task<ReloadReport> RunAsync()
    {
        try
        {
            var report = await ApplyAsync();
            var summary = string.Join("; ", report.Describe());
            var level = report is { NeedsRestart: [], NoEffect: [] } ? LogLevel.Information : LogLevel.Warning;
            Log.Reloaded(logger, level, summary);
            member?.Local.Events.Append("daemon", "reload", member.Local.Membership.NodeName, summary);
            return report;
        }
        catch (Exception e) when (e is ConfigurationException or IOException or UnauthorizedAccessException)
        {
            Log.NotReloaded(logger, e.Reason());
            member?.Local.Events.Append("daemon", "reload-failed", member.Local.Membership.NodeName, e.Reason());
            throw new RegistryException(StatusCodes.Status400BadRequest, new ErrorBody
            {
                Code = "invalid-configuration",
                Message = e.Reason(),
                Remedy = "correct the configuration and reload again; the daemon keeps its old settings",
            });
        }
    }

    private async Task<ReloadReport> ApplyAsync()
    {
        var running = configuration.Options;
        var (configured, changes) = configuration.Compare();
        var keys = changes.Select(change => change.Key).ToLookup(key => ReloadRules.Of(key, running, configured, member is not null));
        var applied = keys[ReloadEffect.Applied].ToList();
        foreach (var (key, file) in new[] { ("dns.resolvConf", configured.ResolvConf), ("consul.tokenFile", configured.ConsulTokenFile) })
        {
            if (applied.Contains(key) && file is not null && !File.Exists(file))
                throw new ConfigurationException($"{key}: the file {file} does not exist");
        }
        // Listeners come next, because only they can still fail.
        await listeners.ApplyAsync(key => applied.Contains(key) ? configured : running);
        if (listeners.Failures.FirstOrDefault(failure => applied.Contains(failure.Key)) is { } failed)
        {
            await listeners.ApplyAsync(_ => running);
            throw new ConfigurationException($"{failed.Key}: cannot listen on {failed.Address}: {failed.Reason}");
        }
        foreach (var change in changes.Where(change => applied.Contains(change.Key)))
            change.Apply();
        if (applied.Contains("otlp.endpoint") || applied.Contains("node.name"))
            restartTracing();
        if (applied.Count > 0 && member is not null)
            await member.Agent.FollowSettingsAsync();
        foreach (var clash in PortClashes.Of(configured))
            NodeDaemon.Log.PortClash(logger, clash);
        return new ReloadReport(applied, [.. keys[ReloadEffect.NeedsRestart]], [.. keys[ReloadEffect.None]]);
    }

    private static partial class Log
    {
        [LoggerMessage(EventId = 11, Message = "configuration reloaded; {Summary}")]
        public static partial void Reloaded(ILogger logger, LogLevel level, string summary);

        [LoggerMessage(12, LogLevel.Error, "configuration not reloaded, so the daemon keeps its old settings: {Reason}")]
        public static partial void NotReloaded(ILogger logger, string reason);
    }
}
