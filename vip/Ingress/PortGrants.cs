using System.Net;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Vip.Ingress;

/// <summary>
/// Decides who has a port of the host: whoever came first. A process that listens on a port keeps it, also across its restart, because
/// taking its connections away would be worse than not publishing. Any other that comes later gets none. Not thread-safe.
/// </summary>
internal sealed class PortGrants(FirstHolders first)
{
    private const int MaxCachedHolders = 4096;

    // A host's own DNS server on a loopback address gets that address back even if it starts later.
    private const ushort DnsPort = 53;
    private readonly Dictionary<Listener, PortHolder> _holders = [];

    /// <summary>The wanted ports without those that processes hold. Conflicts go to <paramref name="errors"/>.</summary>
    /// <param name="granted">What the network has published so far.</param>
    internal List<HostForward> Free(List<PortRange> granted, IEnumerable<HostForward> wanted, HostSockets sockets, string network,
        List<VipError> errors)
    {
        first.RemoveAbsent();
        var free = new List<HostForward>();
        foreach (var forward in wanted)
        {
            var held = new List<ushort>();
            var isFloating = forward.Publication.IsFloating;
            // A floating VIP's ports are its services' alone. A server on all addresses keeps its others, so that is no clash.
            foreach (var listener in sockets.Holding(forward.Ports).Where(listener => !(isFloating && listener.IsOnAllAddresses)))
            {
                var holder = HolderOf(listener);
                var program = new FirstHolder(listener.Protocol, listener.Port, holder.Command ?? "");
                var isOurs = isFloating || (WasGranted(granted, forward, listener) && !first.Contains(program));
                var isServer = !(listener.MayBeClient && forward.Ports.Count > 1);
                if (!isOurs)
                    held.Add(listener.Port);
                if (!isOurs && isServer)
                    first.Seen(program);
                if ((isOurs ? isServer : !forward.IsLoopbackPart) && sockets.HasAddressFor(forward.Ports)
                    && Problem(holder, forward, isOurs) is var text && !errors.Exists(error => error.Message == text))
                    errors.Add(new VipError(PublishedPorts.Name, network, forward.Publication.Service.Name, "host", text));
            }
            free.AddRange(held.Count == 0 ? [forward] : forward.Without(held));
        }
        return free;
    }

    private static bool WasGranted(List<PortRange> granted, HostForward forward, Listener listener) =>
        granted.Exists(ours => ours.Protocol == listener.Protocol && ours.Covers(listener.Port)
            && (ours.On == forward.Ports.On || listener.IsIn(ours)) && !(forward.IsLoopbackPart && ours.On is null))
        && !(forward.IsLoopbackPart && listener.Port == DnsPort && IPAddress.IsLoopback(listener.Address));

    /// <summary>A server can bind a port that nftables rules have taken, and would never learn why nobody reaches it.</summary>
    private static string Problem(PortHolder holder, HostForward forward, bool isOurs) =>
        forward.Publication.IsFloating
        ? $"{holder}, but floating VIP {forward.Ports.On?.BaseAddress} forwards the port to the service; give one of them another port"
        : isOurs ? $"{holder}, but the service published the port first and gets its traffic; give one of them another port"
        : $"{holder}, so the port is not published on this node; stop that process or publish another port";

    private PortHolder HolderOf(Listener listener)
    {
        if (_holders.Count >= MaxCachedHolders)
            _holders.Clear();
        // A process may hand its socket to another, as dockerd does to its proxy.
        return _holders.GetValueOrDefault(listener) is { } known && (known.Process is null || Directory.Exists($"/proc/{known.Process}"))
            ? known
            : _holders[listener] = PortHolder.Of(listener);
    }
}
