using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Api;

/// <summary>
/// Refuses to publish a port that a process of this host holds, and names it. The registry knows only what services hold; other nodes
/// find out when they apply (<see cref="PublishedPorts"/>), leave the port to its owner and say so in their status.
/// </summary>
internal sealed class PortCheck(ApiCall call)
{
    private readonly Func<PortRange, PortHolder?>? _holderOf = call.Manager.NewPortHolderFinder?.Invoke();

    /// <param name="before">Ports that the service has published already: those are its own.</param>
    /// <exception cref="RegistryException">409: a port is held.</exception>
    public void RefuseHeld(IReadOnlyList<ServicePort> ports, IReadOnlyList<ServicePort> before)
    {
        var own = before.Select(port => (port.Protocol, port.Published, port.Count, port.On)).ToHashSet();
        foreach (var port in ports)
        {
            // In mode host only nodes with a task answer, and this may not be one.
            if (port.Published == 0 || port.Mode == PublishMode.Host || own.Contains((port.Protocol, port.Published, port.Count, port.On)))
                continue;
            if (_holderOf?.Invoke(new PortRange(port.Protocol.Number(), port.On, (ushort)port.Published, port.Count)) is { } holder)
                throw Refuse.Conflict("port-held", "ports", port.Mapping(), $"on this manager, {holder}",
                    "publish another port or only one address (--port ADDRESS:PUB:TARGET), or stop the process that uses the port");
        }
    }
}
