using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>
/// Serves the Consul API to this node's containers, at the addresses of their resolver. Only a read-only token is accepted there, so
/// nothing listens until the cluster has had one.
/// </summary>
internal sealed partial class ContainerApi(ConsulRuntime runtime, IReadOnlyList<IPAddress> resolverAddresses, ILoggerFactory loggers)
{
    private readonly ILogger _logger = loggers.CreateLogger<ContainerApi>();
    private readonly ChangeSignal _applied = new();
    private readonly HashSet<string> _failing = [];

    private Snapshot Current => runtime.Agent.Cluster.Current;

    public void Start(LoopGroup loops)
    {
        runtime.Agent.OnApplied(_applied.Set);
        loops.Start(new Loop("consul container api", Loop.UntilWoken, ServeAsync) { WakeOn = () => [_applied.Next] });
    }

    /// <summary>Once a token exists, it runs until the daemon stops: a client whose token is revoked is told so, and reported.</summary>
    private async Task ServeAsync(CancellationToken stop)
    {
        if (Current.CatalogTokens.IsEmpty)
            return;
        await using var listeners = new NetworkListeners(_logger);
        await using var app = WebHost.Build(loggers, kestrel => kestrel.Listen(listeners.EndPoint), listeners);
        new ConsulApi(() => runtime, tokenFile: null, runtime.Time, loggers.CreateLogger<ConsulApi>()).Map(app);
        await app.StartAsync(stop);
        try
        {
            while (true)
            {
                var next = _applied.Next;
                Reconcile(listeners);
                await next.WaitAsync(stop);
            }
        }
        finally
        {
            await app.StopAsync(TimeSpan.FromSeconds(1));
        }
    }

    private void Reconcile(NetworkListeners listeners)
    {
        var (snapshot, nodeId) = (Current, runtime.Agent.Cluster.NodeId);
        var networks = snapshot.Networks.Values.Where(network => snapshot.NodeEndpoint(nodeId, network.Id) is not null).ToList();
        listeners.CloseExcept(networks.Select(network => network.Id));
        _failing.IntersectWith(networks.Select(network => network.Id));
        foreach (var network in networks)
        {
            try
            {
                using var netns = NamedNamespaces.OpenPinned(ObjectNames.Netns(nodeId, network));
                listeners.Open(network.Id, netns, new[] { network.Gateway4, network.Gateway6 }.OfType<IPAddress>().Concat(resolverAddresses)
                    .Where(HostIPv6.IsUsable).Select(address => new IPEndPoint(address, Catalog.ContainerPort)));
                _failing.Remove(network.Id);
            }
            catch (KernelException)
            {
                // The namespace comes with the next update of the kernel, or that update reports why not.
            }
            catch (SocketException e)
            {
                if (_failing.Add(network.Id))
                    Log.Failed(_logger, network.Name, e.Message);
            }
        }
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Error, "consul: network {Network}: cannot serve the API to containers: {Reason}")]
        public static partial void Failed(ILogger logger, string network, string reason);
    }
}
