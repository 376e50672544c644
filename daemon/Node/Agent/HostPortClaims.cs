using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Vip;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Agent;

/// <summary>Refuses a container's published ports (<see cref="HostPorts"/>) if they cannot work on this host, or are taken.</summary>
internal sealed class HostPortClaims(Func<IEnumerable<Endpoint>> endpoints, EventLogger events)
{
    // Of attachments in progress, whose endpoints the snapshot may not have yet.
    private readonly List<Claim> _pending = [];

    /// <summary>Reserves the ports in a request's labels. Dispose the result when the attachment has succeeded or failed.</summary>
    /// <returns>Null: there is nothing to reserve.</returns>
    /// <exception cref="RegistryException">A port is malformed or taken.</exception>
    public IDisposable? Reserve(AttachRequest request, int? caller, Func<Snapshot> current)
    {
        List<HostPorts> wanted = [.. HostPorts.Entries(request.Labels).Select(entry => HostPorts.Parse(entry, out var problem)
            ?? throw Refuse.Invalid("invalid-port", "publish", entry, problem, HostPorts.Remedy))];
        if (wanted.Count == 0)
            return null;
        var snapshot = current();
        var network = Resolve.Network(snapshot, request.Network);
        var claim = new Claim(this, request.Netns, request.Container?.Name ?? request.Name ?? request.Netns, wanted);
        if (network.Internal)
        {
            // The runtime passes the ports to each network of the container, and another one may publish them.
            events(request.Container?.Runtime ?? "endpoint", "not-published", claim.Name, HostPorts.InternalWarning(network),
                snapshot.Revision);
            return null;
        }
        foreach (var (index, ports) in wanted.Index())
        {
            if (ports.Address is { AddressFamily: var family } && (family == AddressFamily.InterNetwork ? network.Subnet4 : network.Subnet6)
                is null)
                throw Refuse.Invalid("no-such-family", "publish", $"{ports}",
                    $"network '{network.Name}' has no IPv{(family == AddressFamily.InterNetwork ? 4 : 6)} subnet",
                    "omit the host address, or use a network with a subnet of that IP family");
            RefuseOverlap(ports, wanted.Take(index), "this container twice");
            RefuseClusterPorts(snapshot, ports);
        }
        lock (_pending)
        {
            foreach (var other in _pending.Concat(Attached(snapshot, request)).Where(other => other.Netns != request.Netns))
                wanted.ForEach(ports => RefuseOverlap(ports, other.Ports, $"container '{other.Name}' on this host"));
            if (request.Container?.ReservesPorts != true)
                wanted.ForEach(ports => RefuseHeld(ports, holder => IsRuntime(holder, request.Container, caller)));
            _pending.Add(claim);
        }
        return claim;
    }

    /// <summary>Without containers that have ended, and without this container's endpoints from before a crash.</summary>
    private IEnumerable<Claim> Attached(Snapshot snapshot, AttachRequest request) =>
        from endpoint in endpoints()
        where endpoint.Labels.ContainsKey(HostPorts.Label) && snapshot.Networks.GetValueOrDefault(endpoint.NetworkId)?.Internal == false
        where !endpoint.Labels.Any(
            label => label.Key.EndsWith(".container", StringComparison.Ordinal) && label.Value == request.Container?.Id)
        where ContainerLink.Read(endpoint.Netns, endpoint.Interface) is not null
        select new Claim(this, endpoint.Netns, endpoint.Name, [.. HostPorts.Of(endpoint)]);

    private static void RefuseClusterPorts(Snapshot snapshot, HostPorts ports)
    {
        foreach (var service in snapshot.Services.Values)
            RefuseOverlap(ports, service.Ports, $"service '{service.Name}'");
        // A port on all addresses leaves a floating VIP's own ports alone.
        foreach (var vip in snapshot.Vips.Values.Where(_ => !ports.IsOnAllAddresses))
            RefuseOverlap(ports,
                from address in vip.AllAddresses
                from port in vip.Ports
                select port.AsServicePort() with { On = PortText.ScopeOf(Vip.Vrrp.VirtualAddress.Parse(address).Address) },
                $"floating VIP '{vip.Name}'");
    }

    private static void RefuseOverlap(HostPorts ports, IEnumerable<HostPorts> others, string owner) =>
        RefuseOverlap(ports, others.Select(other => other.AsServicePort()), owner);

    private static void RefuseOverlap(HostPorts ports, IEnumerable<ServicePort> others, string owner)
    {
        if (others.FirstOrDefault(ports.AsServicePort().Overlaps) is { } other)
            throw Refuse.Conflict("port-taken", "publish", $"{ports}",
                $"port {Names.Text(Math.Max(ports.Published, other.Published))} is published by {owner}", "publish another host port");
    }

    /// <summary>The kernel knows best which sockets conflict, so this binds one and closes it again.</summary>
    private static void RefuseHeld(HostPorts ports, Func<PortHolder, bool> isRuntime)
    {
        var tcp = ports.Protocol == PortProtocol.Tcp;
        var address = ports.Address ?? (Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any);
        foreach (var port in Enumerable.Range(ports.Published, ports.Count))
        {
            try
            {
                using var socket = new Socket(address.AddressFamily, tcp ? SocketType.Stream : SocketType.Dgram, ProtocolType.Unspecified);
                if (ports.Address is null && address.AddressFamily == AddressFamily.InterNetworkV6)
                    socket.DualMode = true;
                socket.Bind(new IPEndPoint(address, port));
            }
            catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
            {
                var holder = ports.AsServicePort().On switch
                {
                    null => HolderOf(null) ?? HolderOf(IPNetwork.Parse("127.0.0.0/8")) ?? HolderOf(IPNetwork.Parse("::1/128")),
                    var on => HolderOf(on),
                };
                // podman binds all ports of a container itself, and has then made this check. Without a listener, nobody loses traffic.
                if (holder is null || isRuntime(holder))
                    return;
                throw Refuse.Conflict("port-held", "publish", $"{ports}", $"on this host, {holder}",
                    "publish another host port, or stop the process that uses the port");

                PortHolder? HolderOf(IPNetwork? on) =>
                    HostSockets.HolderOnThisHost(new PortRange(tcp ? VipPort.Tcp : VipPort.Udp, on, (ushort)port, 1), []);
            }
            catch (SocketException e)
            {
                throw Refuse.Invalid("invalid-address", "publish", $"{ports}", $"this host cannot listen on {address}: {e.Message}",
                    "give one of this host's addresses, or omit the address");
            }
        }
    }

    /// <summary>The process that runs netavark, which runs the plugin; or the container's monitor once the container has started.</summary>
    private static bool IsRuntime(PortHolder holder, RuntimeContainer? container, int? plugin) =>
        container is not null && holder.Process is { } pid
        && ((plugin is { } child && ProcessTable.ParentOf(child) is { } netavark && ProcessTable.ParentOf(netavark) == pid)
            // If it has just ended, the port is free.
            || (ProcessTable.Read(pid, "cmdline")?.Split('\0').Contains(container.Id) ?? true));

    private sealed record Claim(HostPortClaims Owner, string Netns, string Name, List<HostPorts> Ports) : IDisposable
    {
        public void Dispose()
        {
            lock (Owner._pending)
                Owner._pending.Remove(this);
        }
    }
}
