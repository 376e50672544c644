using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using static OverlayNet.Daemon.DnsRedirect.RedirectRules;
using static OverlayNet.Kernel.NetworkPrefix;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>The tables in a network's namespace that keep Docker containers' DNS working when the daemon is late or down.</summary>
/// <param name="Netns">The name of the network's namespace.</param>
internal sealed record NetworkTables(string Netns, IPNetwork Subnet, IPAddress Gateway)
{
    /// <summary>How often the daemon calls <see cref="SendHeartbeat"/>.</summary>
    public static readonly TimeSpan HeartbeatInterval = TimeSpan.FromSeconds(2);

    // Until then queries wait in the socket for the next daemon. glibc gives up after the same time.
    private static readonly TimeSpan HeartbeatTimeout = TimeSpan.FromSeconds(10);
    private static readonly NfTable Catch = new(NfFamily.IPv4, DockerDns.Table), Fallback = new(NfFamily.Netdev, DockerDns.Table);
    private const string Pending = "pending", Alive = "alive", DownChain = "daemon-down", ReturnChain = "send-back";
    private const ushort DiscardPort = 9;
    private const int MacLength = 6;

    /// <summary>
    /// Until a container has its redirect, Docker's resolver gets its queries and forwards them from the container's address. This
    /// table sends those to the listener for redirected queries, whichever outside server they were meant for.
    /// </summary>
    /// <param name="pending">The addresses of containers without a redirect.</param>
    public void EnsureCatch(NfTables kernel, IEnumerable<IPAddress> pending)
    {
        var table = new OwnedTable(Catch)
        {
            Sets = [AddressSet(Pending)],
            Elements = [.. pending.Select(address => NfElement.Of(Pending, address.GetAddressBytes()))],
        }
            .With(NfChain.Base("exempt", "filter", NfHook.PreRouting, NfPriority.Raw), Protocols.Select(protocol =>
                ("not egress, for a network policy", Caught(protocol)
                    .Immediate(0, BitConverter.GetBytes(Overlay.PolicyConfig.ExemptMark)).MetaSet(NfMeta.Mark, 0))))
            .With(NfChain.Base("prerouting", "nat", NfHook.PreRouting, NatPriority), Protocols.Select(protocol =>
                ("forwarded by Docker before the redirect was installed", Caught(protocol).TranslateTo(Gateway, DnsPorts.Redirected))));
        if (!table.TryUpdate(kernel))
            table.Replace(kernel);

        NfExpressions Caught(byte protocol) => To(protocol).Load(SourceAt).Lookup(Pending, 0).MatchDestination(Subnet, inverted: true)
            .DestinationType(NfCompare.NotEqual, Local);
    }

    /// <summary>
    /// While no heartbeats arrive, this table swaps the addresses of redirected queries that the in-kernel answers have passed on. They
    /// return to the container, whose own table gives them to Docker's resolver. Its answers take the same detour. No flow is tracked
    /// here, so long-lived sockets follow at once when the daemon is back.
    /// </summary>
    public void EnsureFallback(NfTables kernel)
    {
        var table = new OwnedTable(Fallback)
        {
            Sets = [AddressSet(Alive) with { Flags = NfSetFlags.Timeout | NfSetFlags.Dynamic, Timeout = HeartbeatTimeout, Size = 4 }],
            Elements = [NfElement.Of(Alive, Gateway.GetAddressBytes())],
        }
            .With(new NfChain(ReturnChain), ("swap addresses", SendBack()))
            .With(new NfChain(DownChain), Protocols.SelectMany(protocol => new[]
            {
                ("query", To(protocol, DnsPorts.Redirected).Verdict(NfVerdict.Goto(ReturnChain))),
                ("answer", new NfExpressions().MatchL4Protocol(protocol).MatchSourcePort(DnsPorts.Redirected)
                    .Verdict(NfVerdict.Goto(ReturnChain))),
            }))
            .With(Ingress("bridge", Overlay.Overlay.BridgeName),
                ("no heartbeat", ToGateway().Load(DestinationAt).Lookup(Alive, 0, inverted: true).Verdict(NfVerdict.Goto(DownChain))))
            .With(Ingress("heartbeat", "lo"), ("overlaynetd is running", ToGateway().MatchL4Protocol(Udp).MatchDestinationPort(DiscardPort)
                .Load(DestinationAt).Dynset(NfDynset.Update, Alive, 0).Verdict(NfVerdict.Drop)));
        if (table.Read(kernel) is null)
            table.Replace(kernel);
    }

    /// <summary>A packet instead of a transaction, which would make the balancer in this namespace read its tables again.</summary>
    public void SendHeartbeat()
    {
        using var netns = NamedNamespaces.OpenPinned(Netns);
        using var socket = netns.Run(() => new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp));
        socket.SendTo([0], new IPEndPoint(Gateway, DiscardPort));
    }

    public static void Remove(NfTables kernel)
    {
        foreach (var table in new[] { Catch, Fallback }.Where(table => OwnedTable.Exists(kernel, table)))
            OwnedTable.Remove(kernel, table);
    }

    private static NfSet AddressSet(string name) => new(name) { KeyType = NfType.IPv4Address, KeyLength = AddressLength };

    private static NfChain Ingress(string name, string device) =>
        NfChain.Base(name, "filter", NfHook.NetdevIngress, NfPriority.Filter) with { Devices = [device] };

    private static NfExpressions SendBack() => new NfExpressions()
        .Load(SourceAt, 0).Load(DestinationAt, 4).Store(DestinationAt, 0).Store(SourceAt, 4)
        .Payload(NfPayloadBase.LinkLayer, 0, MacLength, 0).Payload(NfPayloadBase.LinkLayer, MacLength, MacLength, 4)
        .PayloadSet(NfPayloadBase.LinkLayer, MacLength, MacLength, 0, checksumOffset: null, pseudoHeader: false)
        .PayloadSet(NfPayloadBase.LinkLayer, 0, MacLength, 4, checksumOffset: null, pseudoHeader: false)
        .Meta(NfMeta.InputInterface, 0).Forward(0);

    private NfExpressions ToGateway() =>
        new NfExpressions().Meta(NfMeta.Protocol, 0).Compare(NfCompare.Equal, 0, [0x08, 0x00]).MatchDestination(Only(Gateway));
}
