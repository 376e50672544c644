using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;

namespace OverlayNet.Vip.Vrrp;

/// <summary>
/// The wire of one virtual router: protocol 112 on one interface, hop limit 255, multicast or to unicast peers. A filter
/// in the kernel passes this VRID only. Not thread-safe.
/// </summary>
public sealed class VrrpSocket : IDisposable
{
    /// <summary>TC_PRIO_CONTROL (linux/pkt_sched.h). By it the BPF gate knows the advertisements and resets of the daemon.</summary>
    internal const int PacketPriority = 7;

    internal const int TrafficClassNetworkControl = 0xc0;
    private const byte AuthenticationHeader = 51;
    private VrrpConfig _config;
    private readonly string _interfaceName;
    private readonly int _interfaceIndex;
    private readonly RawSocket _receiver;

    // Version 2 in an authentication header is another protocol to the kernel: heard only to be told about.
    private readonly RawSocket? _wrapped;
    private byte[] _password;
    private (VrrpConfig Config, byte[] Password, TimeSpan Until)? _former;
    private bool _joined;
    private readonly byte[] _buffer = new byte[8192];
    private RawSocket? _sender;
    private IPAddress? _source;

    /// <summary>Opens the receiving side in the calling thread's namespace.</summary>
    /// <exception cref="KernelException">The kernel refused: no CAP_NET_RAW, no such interface.</exception>
    public VrrpSocket(VrrpConfig config, string interfaceName, int interfaceIndex)
    {
        (_config, _interfaceName, _interfaceIndex) = (config, interfaceName, interfaceIndex);
        _password = config.PasswordOctets();
        _receiver = new RawSocket(config.Family, VrrpPacket.ProtocolNumber, interfaceName, interfaceIndex);
        try
        {
            _receiver.AttachFilter(SocketFilter.PayloadByte(ip4: !Ip6, offset: 1, config.VirtualRouterId));
            if (!Ip6)
            {
                _wrapped = new RawSocket(config.Family, AuthenticationHeader, interfaceName, interfaceIndex);
                _wrapped.AttachFilter(SocketFilter.PayloadByte(ip4: true, offset: 0, VrrpPacket.ProtocolNumber));
            }
            JoinGroup();
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>For poll(2).</summary>
    public int Fd => _receiver.Fd;

    private bool Ip6 => _config.Family == AddressFamily.InterNetworkV6;
    private IPAddress Group => Ip6 ? VrrpPacket.Group6 : VrrpPacket.Group4;

    /// <summary>Takes another configuration of the same VRID and family.</summary>
    /// <exception cref="KernelException">The kernel refused the group.</exception>
    public void Reconfigure(VrrpConfig config)
    {
        _former = (_config, _password, BootClock.Now + VrrpRouter.FormerFor);
        (_config, _password) = (config, config.PasswordOctets());
        JoinGroup();
    }

    /// <summary>Sends an advertisement to the group or to every peer.</summary>
    /// <param name="virtualMac">Sends from the virtual MAC address; null: from the interface's own.</param>
    /// <returns>False when at least one could not be sent now.</returns>
    /// <exception cref="KernelException">The source address is gone.</exception>
    public bool TrySend(VrrpAdvertisement advertisement, VirtualMacSender? virtualMac = null)
    {
        var sender = SenderFrom(advertisement.Source);
        Span<byte> buffer = stackalloc byte[VrrpPacket.HeaderLength + 16 * VrrpPacket.MaxAddresses];
        var all = true;
        foreach (var destination in _config.UnicastPeers.Count == 0 ? [Group] : _config.UnicastPeers)
        {
            var length = VrrpPacket.Write(buffer, advertisement, destination, _config.Checksum, _password);
            // Only the kernel can route unicast, or fragment a list of addresses that exceeds the MTU.
            if (_config.UnicastPeers.Count == 0 && virtualMac?.TrySend(buffer[..length], advertisement.Source, destination) == true)
                return true;
            all &= sender.TrySend(buffer[..length], destination);
        }

        if (advertisement.Priority != VrrpPacket.ReleasePriority)
            virtualMac?.RefreshSwitches();
        return all;
    }

    /// <summary>Takes the next advertisement; <see cref="VrrpAdvertisement.Refusal"/> says whether it counts.</summary>
    /// <returns>Null when nothing is waiting.</returns>
    public VrrpAdvertisement? TryReceive()
    {
        if (!_receiver.TryReceive(_buffer, out var datagram))
            return TryReceiveWrapped();
        // Link-local sources come without their scope in comparisons: the interface is known.
        var envelope = new VrrpEnvelope(datagram.Source, datagram.Destination, datagram.HopLimit);
        var message = _buffer.AsSpan(datagram.Offset, datagram.Length);
        var error = VrrpPacket.TryParse(message, envelope, _config.UnicastPeers.Count == 0, out var packet, _password);
        if (error != VrrpPacketError.None && _former is { } former && BootClock.Now < former.Until)
            error = VrrpPacket.TryParse(message, envelope, former.Config.UnicastPeers.Count == 0, out packet, former.Password);
        return error == VrrpPacketError.None
            ? packet.ToAdvertisement(datagram.Source)
            : VrrpPacket.Describe(message, datagram.Source, error);
    }

    // RFC 4302 §2: next header, length in words of 4 octets less 2, then the VRRP message.
    private VrrpAdvertisement? TryReceiveWrapped()
    {
        while (_wrapped is not null && _wrapped.TryReceive(_buffer, out var datagram))
        {
            var message = _buffer.AsSpan(datagram.Offset, datagram.Length);
            var header = message.Length > 1 ? (message[1] + 2) * 4 : int.MaxValue;
            if (message.Length > header + 1 && message[header + 1] == _config.VirtualRouterId)
                return VrrpPacket.Describe(message[header..], datagram.Source, VrrpPacketError.AuthenticationHeader);
        }

        return null;
    }

    public void Dispose()
    {
        _receiver.Dispose();
        _wrapped?.Dispose();
        _sender?.Dispose();
    }

    private void JoinGroup()
    {
        if (_joined || _config.UnicastPeers.Count > 0)
            return;
        _receiver.JoinGroup(Group);
        _wrapped?.JoinGroup(Group);
        _joined = true;
    }

    // A raw socket bound to an address would not hear the group, so sending has a socket of its own.
    private RawSocket SenderFrom(IPAddress source)
    {
        if (_sender is not null && source.Equals(_source))
            return _sender;
        _sender?.Dispose();
        _sender = null;
        var sender = new RawSocket(_config.Family, VrrpPacket.ProtocolNumber, _interfaceName, _interfaceIndex);
        try
        {
            sender.AttachFilter(SocketFilter.Nothing);
            sender.SetHopLimit(VrrpPacket.HopLimit);
            sender.SetTrafficClass(TrafficClassNetworkControl);
            sender.SetPriority(PacketPriority);
            sender.Bind(source);
        }
        catch
        {
            sender.Dispose();
            throw;
        }

        (_sender, _source) = (sender, source);
        return sender;
    }
}
