using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel.Bpf;
using OverlayNet.Vip.Vrrp;
using static OverlayNet.Kernel.Bpf.BpfRegister;

namespace OverlayNet.Vip.Fence;

/// <summary>The programs of <see cref="BpfGate"/>: is this packet the VIP's, and is the deadline past?</summary>
/// <remarks>
/// A link-local VIP counts only on direct links (<see cref="GateHook"/>).
/// <code>
/// ingress:
///     if source is a VIP: skb.tc_index = ARRIVED
///     on a direct link:
///         if destination is a VIP, or a neighbour solicitation asks for one: goto check
///         if ARP asks for a VIP and is not gratuitous: goto check
///     on another link, if destination is a VIP:
///         # The address may outlive the deadline. Once it is gone, the packet is routed to the new holder.
///         drop if deadline &lt;= now &lt; deadline + ADDRESS_LINGER
///     pass
/// egress:
///     if ARP sender is a VIP, or a neighbour advertisement is for one: goto check
///     if it is an advertisement of the VIP's virtual router:
///         if skb.priority is ours, or the process that built the gate still runs: goto check
///         deadline = never; pass    # an earlier release or keepalived took over, and cannot open this gate
///     if source is a VIP:
///         drop if it is a TCP reset that this host's kernel made, from a service port
///         on another link, pass if it came in by the VIP's interface or skb.tc_index == ARRIVED
///         goto check
///     pass
/// check:
///     pass if now &lt; deadline, else drop
/// </code>
/// </remarks>
internal static class BpfGateProgram
{
    // struct __sk_buff, linux/bpf.h.
    private const int SkbProtocol = 16, SkbPriority = 32, SkbIngressLink = 36, SkbTcIndex = 44;
    private const int Ethernet = 14, Buffer = -16, Arrived = 0x4f4e, FromNetworkHeader = 1;
    // Offsets within ARP, IPv4, IPv6 and neighbour discovery.
    private const int ArpSender = 14, ArpTarget = 24, Ip4Protocol = 9, Ip4Source = 12, Ip4Destination = 16;
    private const int Ip6NextHeader = 6, Ip6Source = 8, Ip6Destination = 24, Ip6Header = 40, NdTarget = 8;
    private const int Ip4Header = 20, TcpFlags = 13, TcpReset = 0x04;
    private const int Tcp = 6, Icmp6 = 58, Vrrp = 112, NeighbourSolicitation = 135, NeighbourAdvertisement = 136;

    // An address's lifetime is rounded up to whole seconds, and the kernel removes it up to a second late.
    private const ulong AddressLingerNs = 3_000_000_000;

    /// <param name="directLinks">Indices of the VIP's interfaces and macvlans.</param>
    /// <param name="whileRunning">Holds <see cref="DeadlineCheck"/> for as long as this process runs.</param>
    public static BpfInstruction[] Build(FenceGateConfig config, GateHook hook, int[] directLinks, BpfMap deadline, BpfMap whileRunning)
    {
        var builder = new Builder(config, hook, deadline);
        if (hook.Egress)
            builder.WriteEgress(directLinks, whileRunning);
        else
            builder.WriteIngress();
        return builder.Code.Assemble();
    }

    /// <summary><c>continue in programs[hook]; pass if that is empty</c></summary>
    public static BpfInstruction[] Entry(BpfMap programs, GateHook hook)
    {
        var code = new BpfAssembler();
        TailCall(code, programs, hook.Slot);
        Return(code, BpfVerdict.Next);
        return code.Assemble();
    }

    /// <summary><c>pass if now &lt; deadline, else drop</c></summary>
    public static BpfInstruction[] DeadlineCheck(BpfMap deadline)
    {
        var (code, pass) = (new BpfAssembler(), new BpfLabel("pass"));
        JumpIfOpen(code, deadline, pass);
        Return(code, BpfVerdict.Drop);
        code.Mark(pass);
        Return(code, BpfVerdict.Next);
        return code.Assemble();
    }

    // r1 has the packet.
    private static void TailCall(BpfAssembler code, BpfMap programs, uint slot)
    {
        code.LoadMap(R2, programs.Fd);
        code.Move(R3, (int)slot);
        code.Call(BpfHelper.TailCall);
    }

    // Leaves the time in r0 and the deadline in r1.
    private static void JumpIfOpen(BpfAssembler code, BpfMap deadline, BpfLabel open)
    {
        code.Call(BpfHelper.KtimeGetBootNs);
        code.LoadMapValue(R1, deadline.Fd, 0);
        code.Load(BpfSize.Double, R1, R1, 0);
        code.JumpIf(BpfCondition.Less, R0, R1, open);
    }

    private static void Return(BpfAssembler code, int verdict)
    {
        code.Move(R0, verdict);
        code.Exit();
    }

    // r6 has the packet throughout. The verifier refuses unreachable code, so blocks that only a match leads to are written only when
    // there is something to match.
    private sealed class Builder(FenceGateConfig config, GateHook hook, BpfMap deadline)
    {
        public readonly BpfAssembler Code = new();
        private readonly BpfLabel _pass = new("pass");
        private readonly BpfLabel _check = new("check");
        private readonly BpfLabel _advertisement = new("advertisement");
        private readonly int _network = hook.Ethernet ? Ethernet : 0;
        private readonly IPAddress[] _addresses4 = [.. config.Addresses.Where(a => a.AddressFamily == AddressFamily.InterNetwork)];
        private readonly IPAddress[] _addresses6 = [.. config.Addresses.Where(
            a => a.AddressFamily == AddressFamily.InterNetworkV6 && (hook.Direct || !a.IsIPv6LinkLocal))];

        private bool HasAddresses => _addresses4.Length + _addresses6.Length > 0;

        public void WriteIngress()
        {
            var arrived = new BpfLabel("arrived");
            ByProtocol(
                arp: () =>
                {
                    // Announcements are let in: they are how this node learns where the address is.
                    if (!hook.Direct)
                        return;
                    Match4(ArpSender, _pass);
                    Match4(ArpTarget, _check);
                },
                ip4: () =>
                {
                    Match4(Ip4Destination, _check);
                    Match4(Ip4Source, arrived);
                },
                ip6: () =>
                {
                    Match6(Ip6Destination, _check);
                    Match6(Ip6Source, arrived);
                    if (hook.Direct)
                        MatchNeighbourDiscovery(NeighbourSolicitation);
                });
            if (HasAddresses)
            {
                Code.Mark(arrived);
                Code.Move(R1, Arrived);
                Code.Store(BpfSize.Word, R6, SkbTcIndex, R1);
                Code.Jump(_pass);
            }
            WriteVerdicts(HasAddresses, onlyWhileAddressLingers: !hook.Direct);
        }

        public void WriteEgress(int[] directLinks, BpfMap whileRunning)
        {
            var fromVip = hook.Direct ? _check : new BpfLabel("from the VIP");
            var resets4 = config.ServicePorts.Where(port => _addresses4.Contains(port.Address)).ToList();
            var resets6 = config.ServicePorts.Where(port => _addresses6.Contains(port.Address)).ToList();
            var from4 = resets4.Count > 0 ? new BpfLabel("from an IPv4 VIP") : fromVip;
            var from6 = resets6.Count > 0 ? new BpfLabel("from an IPv6 VIP") : fromVip;
            ByProtocol(
                arp: () => Match4(ArpSender, _check),
                ip4: () =>
                {
                    Match4(Ip4Source, from4);
                    MatchVrrp4();
                },
                ip6: () =>
                {
                    Match6(Ip6Source, from6);
                    MatchVrrp6();
                    MatchNeighbourDiscovery(NeighbourAdvertisement);
                });
            DropOwnResets(from4, resets4, otherwise: fromVip);
            DropOwnResets(from6, resets6, otherwise: fromVip);
            if (HasAddresses && !hook.Direct)
            {
                Code.Mark(fromVip);
                Code.Load(BpfSize.Word, R7, R6, SkbTcIndex);
                Code.JumpIf(BpfCondition.Equal, R7, Arrived, _pass);
                // A later tc filter that accepts a packet overwrites tc_index.
                Code.Load(BpfSize.Word, R7, R6, SkbIngressLink);
                foreach (var link in directLinks)
                    Code.JumpIf(BpfCondition.Equal, R7, link, _pass);
                Code.Jump(_check);
            }
            if (config.Advertisements.Count > 0)
            {
                Code.Mark(_advertisement);
                // One of ours may have waited for a neighbour until after the process ended.
                Code.Load(BpfSize.Word, R7, R6, SkbPriority);
                Code.JumpIf(BpfCondition.Equal, R7, VrrpSocket.PacketPriority, _check);
                Code.Move(R1, R6);
                TailCall(Code, whileRunning, 0);
                Code.LoadMapValue(R1, deadline.Fd, 0);
                Code.MoveLong(R2, ulong.MaxValue);
                Code.Store(BpfSize.Double, R1, 0, R2);
                Code.Jump(_pass);
            }
            WriteVerdicts(HasAddresses || config.Advertisements.Count > 0, onlyWhileAddressLingers: false);
        }

        // The kernel's resets have neither IP options nor extension headers. A packet too short for this is still the VIP's.
        private void DropOwnResets(BpfLabel start, List<IPEndPoint> ports, BpfLabel otherwise)
        {
            if (ports.Count == 0)
                return;
            var (protocol, source, length, tcp) = ports[0].AddressFamily == AddressFamily.InterNetwork
                ? (Ip4Protocol, Ip4Source, 4, Ip4Header)
                : (Ip6NextHeader, Ip6Source, 16, Ip6Header);
            var drop = new BpfLabel("drop the reset");
            Code.Mark(start);
            Code.Load(BpfSize.Word, R7, R6, SkbIngressLink);
            Code.JumpIf(BpfCondition.NotEqual, R7, 0, otherwise);
            Code.Load(BpfSize.Word, R7, R6, SkbPriority);
            Code.JumpIf(BpfCondition.Equal, R7, VrrpSocket.PacketPriority, otherwise);
            Fetch(tcp, TcpFlags + 1, otherwise);
            Code.Load(BpfSize.Byte, R7, Frame, Buffer + TcpFlags);
            Code.Alu(BpfArithmetic.And, R7, TcpReset);
            Code.JumpIf(BpfCondition.Equal, R7, 0, otherwise);
            Code.Load(BpfSize.Half, R9, Frame, Buffer);
            Code.NetworkOrder(R9, 16);
            Fetch(protocol, 1, otherwise);
            Code.Load(BpfSize.Byte, R7, Frame, Buffer);
            Code.JumpIf(BpfCondition.NotEqual, R7, Tcp, otherwise);
            Fetch(source, length, otherwise);
            foreach (var port in ports)
            {
                var other = new BpfLabel("other port");
                Code.JumpIf(BpfCondition.NotEqual, R9, port.Port, other);
                CompareFetched(port.Address, drop, other);
                Code.Mark(other);
            }
            Code.Jump(otherwise);
            Code.Mark(drop);
            Return(Code, BpfVerdict.Drop);
        }

        private void ByProtocol(Action arp, Action ip4, Action ip6)
        {
            Code.Move(R6, R1);
            Code.Load(BpfSize.Word, R7, R6, SkbProtocol);
            Code.NetworkOrder(R7, 16);
            foreach (var (etherType, write) in new[] { (0x0800, ip4), (0x86dd, ip6), (0x0806, arp) })
            {
                var other = new BpfLabel("other protocol");
                Code.JumpIf(BpfCondition.NotEqual, R7, etherType, other);
                write();
                Code.Jump(_pass);
                Code.Mark(other);
            }
            Code.Jump(_pass);
        }

        private void WriteVerdicts(bool check, bool onlyWhileAddressLingers)
        {
            if (check)
            {
                Code.Mark(_check);
                JumpIfOpen(Code, deadline, _pass);
                if (onlyWhileAddressLingers)
                {
                    Code.Alu(BpfArithmetic.Subtract, R0, R1);
                    Code.MoveLong(R1, AddressLingerNs);
                    Code.JumpIf(BpfCondition.GreaterOrEqual, R0, R1, _pass);
                }
                Return(Code, BpfVerdict.Drop);
            }
            Code.Mark(_pass);
            Return(Code, BpfVerdict.Next);
        }

        // Octets from the network header on, into the frame; by default a packet too short for them is not the VIP's.
        private void Fetch(int offset, int length, BpfLabel? tooShort = null)
        {
            Code.Move(R2, _network + offset);
            FetchAtR2(length, tooShort ?? _pass);
        }

        private void FetchAtR2(int length, BpfLabel tooShort)
        {
            Code.Move(R1, R6);
            Code.Move(R3, Frame);
            Code.Alu(BpfArithmetic.Add, R3, Buffer);
            Code.Move(R4, length);
            if (!hook.Ethernet)
                Code.Move(R5, FromNetworkHeader);
            Code.Call(hook.Ethernet ? BpfHelper.SocketBufferLoadBytes : BpfHelper.SocketBufferLoadBytesRelative);
            Code.JumpIf(BpfCondition.NotEqual, R0, 0, tooShort);
        }

        private void Match4(int offset, BpfLabel matched)
        {
            if (_addresses4.Length == 0)
                return;
            Fetch(offset, 4);
            Code.Load(BpfSize.Word, R7, Frame, Buffer);
            foreach (var address in _addresses4)
            {
                Code.MoveLong(R1, BinaryPrimitives.ReadUInt32LittleEndian(address.GetAddressBytes()));
                Code.JumpIf(BpfCondition.Equal, R7, R1, matched);
            }
        }

        private void Match6(int offset, BpfLabel matched)
        {
            if (_addresses6.Length == 0)
                return;
            Fetch(offset, 16);
            Code.Load(BpfSize.Double, R7, Frame, Buffer);
            Code.Load(BpfSize.Double, R8, Frame, Buffer + 8);
            foreach (var address in _addresses6)
            {
                var other = new BpfLabel("other address");
                Compare6(address, matched, other);
                Code.Mark(other);
            }
        }

        // r7 and r8 have the packet's.
        private void Compare6(IPAddress address, BpfLabel matched, BpfLabel other)
        {
            var octets = address.GetAddressBytes();
            Code.MoveLong(R1, BinaryPrimitives.ReadUInt64LittleEndian(octets));
            Code.JumpIf(BpfCondition.NotEqual, R7, R1, other);
            Code.MoveLong(R1, BinaryPrimitives.ReadUInt64LittleEndian(octets.AsSpan(8)));
            Code.JumpIf(BpfCondition.Equal, R8, R1, matched);
        }

        private void MatchVrrp4()
        {
            Fetch(Ip4Protocol, 1);
            Code.Load(BpfSize.Byte, R7, Frame, Buffer);
            Code.JumpIf(BpfCondition.NotEqual, R7, Vrrp, _pass);
            Fetch(0, 1);
            Code.Load(BpfSize.Byte, R9, Frame, Buffer);
            Code.Alu(BpfArithmetic.And, R9, 0x0f);
            Code.Alu(BpfArithmetic.ShiftLeft, R9, 2);
            Code.Alu(BpfArithmetic.Add, R9, _network);
            MatchAdvertisements(AddressFamily.InterNetwork);
        }

        private void MatchVrrp6()
        {
            var notVrrp = new BpfLabel("not vrrp");
            Fetch(Ip6NextHeader, 1);
            Code.Load(BpfSize.Byte, R7, Frame, Buffer);
            Code.JumpIf(BpfCondition.NotEqual, R7, Vrrp, notVrrp);
            Code.Move(R9, _network + Ip6Header);
            MatchAdvertisements(AddressFamily.InterNetworkV6);
            Code.Jump(_pass);
            Code.Mark(notVrrp);
        }

        private void MatchNeighbourDiscovery(int type)
        {
            if (_addresses6.Length == 0)
                return;
            Fetch(Ip6NextHeader, 1);
            Code.Load(BpfSize.Byte, R7, Frame, Buffer);
            Code.JumpIf(BpfCondition.NotEqual, R7, Icmp6, _pass);
            Fetch(Ip6Header, 1);
            Code.Load(BpfSize.Byte, R7, Frame, Buffer);
            Code.JumpIf(BpfCondition.NotEqual, R7, type, _pass);
            Match6(Ip6Header + NdTarget, _check);
        }

        // r9 has the offset of the VRRP message.
        private void MatchAdvertisements(AddressFamily family)
        {
            foreach (var guarded in config.Advertisements.Where(guarded => guarded.Address.AddressFamily == family))
            {
                var other = new BpfLabel("other virtual router");
                FetchOfMessage(1, 1, other);
                Code.Load(BpfSize.Byte, R7, Frame, Buffer);
                Code.JumpIf(BpfCondition.NotEqual, R7, guarded.VirtualRouterId, other);
                var octets = guarded.Address.GetAddressBytes();
                FetchOfMessage(VrrpPacket.HeaderLength + guarded.Place * octets.Length, octets.Length, other);
                CompareFetched(guarded.Address, _advertisement, other);
                Code.Mark(other);
            }
        }

        // Where the address differs, continues at 'other' or with the next instruction.
        private void CompareFetched(IPAddress address, BpfLabel matched, BpfLabel other)
        {
            if (address.AddressFamily == AddressFamily.InterNetwork)
            {
                Code.Load(BpfSize.Word, R7, Frame, Buffer);
                Code.MoveLong(R1, BinaryPrimitives.ReadUInt32LittleEndian(address.GetAddressBytes()));
                Code.JumpIf(BpfCondition.Equal, R7, R1, matched);
            }
            else
            {
                Code.Load(BpfSize.Double, R7, Frame, Buffer);
                Code.Load(BpfSize.Double, R8, Frame, Buffer + 8);
                Compare6(address, matched, other);
            }
        }

        private void FetchOfMessage(int offset, int length, BpfLabel tooShort)
        {
            Code.Move(R2, R9);
            Code.Alu(BpfArithmetic.Add, R2, offset);
            FetchAtR2(length, tooShort);
        }
    }
}
