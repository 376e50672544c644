using System.Collections.Immutable;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Api;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Consul;
using OverlayNet.Daemon.Diagnosis;
using OverlayNet.Daemon.Http;

namespace OverlayNet.Daemon.Hosting;

/// <param name="Address">Null: off.</param>
internal sealed record ListenerSetting(string Key, IPEndPoint? Address, string? TokenFile = null);

/// <summary>
/// The TCP listeners for metrics and Consul's API. If an address is taken the node works on, and log, status and doctor report it.
/// </summary>
internal sealed partial class OptionalListeners(
    DaemonOptions options, INodeControl node, Func<Member?> member, TimeProvider time, ILoggerFactory loggers)
{
    private const string MetricsKey = "metrics.listen", ConsulKey = "consul.listen";
    private readonly ILogger _logger = loggers.CreateLogger<OptionalListeners>();
    private ImmutableDictionary<ListenerSetting, WebApplication> _open = ImmutableDictionary<ListenerSetting, WebApplication>.Empty;
    private IReadOnlyList<ListenerFailure> _failures = [];

    /// <summary>Listeners that could not be opened, or that keep this manager's etcd from starting.</summary>
    public IReadOnlyList<ListenerFailure> Failures =>
    [
        .. _failures,
        .. new[] { member()?.Consul.DnsProblem }.OfType<string>()
            .Select(problem => new ListenerFailure("consul.dnsListen", options.ConsulDnsListen!, problem)),
        .. from open in _open.Keys
           where member()?.Manager?.Store.Record is not null
           where PortClashes.Takes(open.Address, options.EtcdClientPort, options)
               || PortClashes.Takes(open.Address, options.EtcdPeerPort, options)
           select new ListenerFailure(open.Key, open.Address!, "this manager's etcd needs the same port"),
    ];

    /// <summary>Opens, moves and closes listeners. One that is open as wanted keeps its connections.</summary>
    /// <param name="source">Gives the options from which to take the setting with a key.</param>
    public async Task ApplyAsync(Func<string, DaemonOptions> source)
    {
        ListenerSetting[] wanted =
        [
            new(MetricsKey, source(MetricsKey).MetricsListen),
            new(ConsulKey, source(ConsulKey).ConsulListen, source("consul.tokenFile").ConsulTokenFile),
        ];
        await CloseAsync(except: wanted);
        List<ListenerFailure> failures = [];
        foreach (var setting in wanted.Except(_open.Keys))
        {
            if (setting.Address is { } address && await OpenAsync(setting, address, source("listen.port")) is { } failure)
                failures.Add(failure);
        }
        _failures = failures;
    }

    public async ValueTask CloseAsync(params ListenerSetting[] except)
    {
        foreach (var (setting, app) in _open.RemoveRange(except))
        {
            _open = _open.Remove(setting);
            await app.StopAsync(TimeSpan.FromSeconds(1));
            await app.DisposeAsync();
        }
    }

    private async Task<ListenerFailure?> OpenAsync(ListenerSetting setting, IPEndPoint address, DaemonOptions api)
    {
        var app = WebHost.Build(loggers, kestrel => kestrel.Listen(address));
        try
        {
            // Before init or join the port is still free, and taking it would make those fail halfway.
            if (member() is null && PortClashes.Takes(address, api.ApiPort, api))
                throw new IOException("the API needs this port (listen.port)");
            if (setting.Key == MetricsKey)
                ReadableRoutes.Map(app, node, _logger);
            else
                new ConsulApi(() => member() is { Agent.Follower.Synced: true } synced ? synced.Consul : null,
                    setting.TokenFile, time, loggers.CreateLogger<ConsulApi>()).Map(app);
            await app.StartAsync();
            Log.Serving(_logger, setting.Key, address);
            _open = _open.Add(setting, app);
            return null;
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            Log.NotServed(_logger, setting.Key, address, e.Message);
            await app.DisposeAsync();
            return new ListenerFailure(setting.Key, address, e.GetBaseException().Message);
        }
    }

    private static partial class Log
    {
        [LoggerMessage(4, LogLevel.Information, "{Key}: serving on {Address}")]
        public static partial void Serving(ILogger logger, string key, IPEndPoint address);

        [LoggerMessage(5, LogLevel.Error,
            "{Key}: cannot listen on {Address}: {Reason}; free the address or configure another, then reload the daemon")]
        public static partial void NotServed(ILogger logger, string key, IPEndPoint address, string reason);
    }
}
