using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace OverlayNet.Daemon.Http;

/// <summary>Kestrel with nothing around it: no configuration files, no watchers, no default endpoints.</summary>
internal static class WebHost
{
    /// <param name="transport">Null: Kestrel opens its own sockets.</param>
    public static WebApplication Build(ILoggerFactory loggers, Action<KestrelServerOptions> listen,
        IConnectionListenerFactory? transport = null)
    {
        // A content root of our own: the default is the working directory, which the file watcher would walk when it is '/'.
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions { ContentRootPath = AppContext.BaseDirectory });
        builder.Services.AddSingleton(loggers);
        builder.Services.AddSingleton<IHostLifetime, NoSignals>();
        builder.Services.AddRoutingCore();
        builder.Services.Configure<SocketTransportOptions>(LocalSocket.Configure);
        builder.WebHost.UseKestrelCore().UseKestrelHttpsConfiguration();
        if (transport is not null)
            builder.Services.RemoveAll<IConnectionListenerFactory>().AddSingleton(transport);
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            listen(kestrel);
        });
        var app = builder.Build();
        app.UseRouting();
        return app;
    }

    /// <summary>Signals are the daemon's own to handle, in its order: the usual lifetime breaks off a listener that is just
    /// starting.</summary>
    private sealed class NoSignals : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
