using System.Buffers.Binary;
using System.Net;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Kernel.WireGuard;

/// <summary>A WireGuard device of the kernel, by generic netlink (linux/wireguard.h).</summary>
/// <param name="netns">Where the device is; null: in the calling thread's namespace.</param>
public sealed class KernelWireGuard(NetworkNamespace? netns, string name) : IWireGuard
{
    /// <summary>The kind of link, and the name of the netlink family.</summary>
    public const string Kind = "wireguard";

    private const byte GetDevice = 0, SetDevice = 1;
    private const ushort DeviceName = 2, DevicePrivateKey = 3, DevicePublicKey = 4, DevicePort = 6, DevicePeers = 8;
    private const ushort PeerKey = 1, PeerFlags = 3, PeerEndpoint = 4, PeerKeepalive = 5, PeerHandshake = 6, PeerReceived = 7, PeerSent = 8,
        PeerAllowedIps = 9;
    private const ushort AllowedFamily = 1, AllowedAddress = 2, AllowedLength = 3;
    private const uint RemovePeer = 1, ReplaceAllowedIps = 2;

    private delegate void Attributes(ref NetlinkMessageWriter writer);

    /// <summary>Has the kernel derive it, on a device that is thrown away: no curve arithmetic is ours.</summary>
    public static string PublicKeyOf(string privateKey)
    {
        const string scratch = "key0";
        var key = "";
        NetworkNamespace.RunInNew(() =>
        {
            using var route = NetlinkSocket.Open(NetlinkProtocol.Route);
            new RouteLinks(route).Add(new PlainLinkSpec(Kind) { Name = scratch });
            var device = new KernelWireGuard(null, scratch);
            device.SetIdentity(privateKey, 0);
            key = device.Read().PublicKey;
        });
        return key;
    }

    public WireGuardDevice Read()
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Generic, netns);
        var writer = new NetlinkMessageWriter(stackalloc byte[64]);
        Begin(ref writer, FamilyOf(socket), GetDevice);
        var parts = socket.Dump(ref writer, ParseDevice, $"read WireGuard device {name}");
        // A peer may go on in the next message, with its key and further addresses only.
        return parts[0] with
        {
            Peers = [.. parts.SelectMany(part => part.Peers).GroupBy(peer => peer.PublicKey)
                .Select(pieces => pieces.First() with { AllowedIps = [.. pieces.SelectMany(piece => piece.AllowedIps)] })],
        };
    }

    public void SetIdentity(string privateKey, int port) => Send([(ref writer) =>
    {
        writer.Attribute(DevicePrivateKey, Convert.FromBase64String(privateKey));
        writer.U16(DevicePort, (ushort)port);
    }]);

    public void SetPeers(IEnumerable<WireGuardPeer> peers, IEnumerable<string> removed) =>
        Send([.. peers.Select(peer => Change(peer, ReplaceAllowedIps)), .. removed.Select(key => Change(new(key), RemovePeer))]);

    private static Attributes Change(WireGuardPeer peer, uint flags) => (ref writer) =>
    {
        var (all, one) = (writer.BeginNest(DevicePeers), writer.BeginNest(0));
        writer.Attribute(PeerKey, Convert.FromBase64String(peer.PublicKey));
        writer.U32(PeerFlags, flags);
        if (peer.Endpoint?.Serialize() is { } endpoint)
            writer.Attribute(PeerEndpoint, endpoint.Buffer.Span[..endpoint.Size]);
        writer.U16(PeerKeepalive, (ushort)peer.KeepaliveSeconds);
        var allowed = writer.BeginNest(PeerAllowedIps);
        foreach (var prefix in peer.AllowedIps)
        {
            var entry = writer.BeginNest(0);
            writer.U16(AllowedFamily, RouteRequest.Family(prefix.BaseAddress));
            writer.Address(AllowedAddress, prefix.BaseAddress);
            writer.U8(AllowedLength, (byte)prefix.PrefixLength);
            writer.EndNest(entry);
        }
        writer.EndNest(allowed);
        writer.EndNest(one);
        writer.EndNest(all);
    };

    private void Send(IEnumerable<Attributes> messages)
    {
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Generic, netns);
        var family = FamilyOf(socket);
        var writer = new NetlinkMessageWriter(stackalloc byte[512]);
        try
        {
            foreach (var write in messages)
            {
                writer.Clear();
                Begin(ref writer, family, SetDevice);
                write(ref writer);
                socket.Request(ref writer, $"set WireGuard device {name}");
            }
        }
        finally
        {
            writer.Dispose();
        }
    }

    private static GenericFamily FamilyOf(NetlinkSocket socket) =>
        GenericNetlink.Resolve(socket, Kind) ?? throw new IOException("this kernel has no WireGuard");

    private void Begin(ref NetlinkMessageWriter writer, GenericFamily family, byte command)
    {
        writer.Begin(family.Id, NetlinkFlags.Request);
        writer.Struct(new GenericHeader(command, family.Version));
        writer.String(DeviceName, name);
    }

    private static WireGuardDevice ParseDevice(in NetlinkMessage message)
    {
        var device = new WireGuardDevice("", "", 0, []);
        foreach (var attribute in message.Attributes<GenericHeader>())
        {
            device = attribute.Type switch
            {
                DevicePrivateKey => device with { PrivateKey = Convert.ToBase64String(attribute.Payload) },
                DevicePublicKey => device with { PublicKey = Convert.ToBase64String(attribute.Payload) },
                DevicePort => device with { Port = attribute.U16 },
                DevicePeers => device with { Peers = ParseList(attribute, ParsePeer) },
                _ => device,
            };
        }
        return device;
    }

    private static List<T> ParseList<T>(NetlinkAttribute list, Func<NetlinkAttributes, T> parse)
    {
        var entries = new List<T>();
        foreach (var entry in list.Nested)
            entries.Add(parse(entry.Nested));
        return entries;
    }

    private static WireGuardPeer ParsePeer(NetlinkAttributes attributes)
    {
        var peer = new WireGuardPeer("");
        foreach (var attribute in attributes)
        {
            peer = attribute.Type switch
            {
                PeerKey => peer with { PublicKey = Convert.ToBase64String(attribute.Payload) },
                PeerEndpoint => peer with { Endpoint = ParseEndpoint(attribute.Payload) },
                PeerKeepalive => peer with { KeepaliveSeconds = attribute.U16 },
                PeerHandshake => peer with { HandshakeUnixSeconds = BitConverter.ToInt64(attribute.Payload) },
                PeerReceived => peer with { ReceivedBytes = (long)attribute.U64 },
                PeerSent => peer with { SentBytes = (long)attribute.U64 },
                PeerAllowedIps => peer with { AllowedIps = ParseList(attribute, ParsePrefix) },
                _ => peer,
            };
        }
        return peer;
    }

    /// <summary>struct sockaddr_in or sockaddr_in6.</summary>
    private static IPEndPoint ParseEndpoint(ReadOnlySpan<byte> address) => new(
        new IPAddress(BitConverter.ToUInt16(address) == Libc.AF_INET ? address[4..8] : address[8..24]),
        BinaryPrimitives.ReadUInt16BigEndian(address[2..]));

    private static IPNetwork ParsePrefix(NetlinkAttributes attributes)
    {
        var (address, length) = (IPAddress.Any, 0);
        foreach (var attribute in attributes)
        {
            if (attribute.Type == AllowedAddress)
                address = attribute.Address;
            else if (attribute.Type == AllowedLength)
                length = attribute.U8;
        }
        return NetworkPrefix.Containing(address, length);
    }
}
