using System.Net;
using System.Runtime.InteropServices;
using OverlayNet.Kernel.Bpf;
using static OverlayNet.Kernel.Bpf.BpfRegister;

namespace OverlayNet.Vip.Fence;

/// <summary>The program of <see cref="GateDispatcher"/>: which gate, if any, has to see this packet?</summary>
/// <remarks>
/// <code>
/// candidates at ingress: destination, source
/// candidates at egress:  ARP sender, source, what would be the target if an ICMPv6 message is neighbour discovery
/// for address in candidates:
///     if address in addresses: continue in gates[addresses[address] * HOOKS + hook]
/// pass
/// </code>
/// </remarks>
internal static class GateDispatchProgram
{
    // struct __sk_buff, linux/bpf.h.
    private const int SkbProtocol = 16;
    private const int Ethernet = 14, FromNetworkHeader = 1, KeyLength = 16, Icmp6 = 58;

    // Offsets from the network header.
    private const int ArpSender = 14, Ip4Source = 12, Ip4Destination = 16;
    private const int Ip6NextHeader = 6, Ip6Source = 8, Ip6Destination = 24, NdTarget = 48;

    /// <summary>An address as a key of the map: IPv4 in the last four of 16 octets.</summary>
    public static UInt128 KeyOf(IPAddress address)
    {
        Span<byte> key = stackalloc byte[KeyLength];
        key.Clear();
        var octets = address.GetAddressBytes();
        octets.CopyTo(key[^octets.Length..]);
        return MemoryMarshal.Read<UInt128>(key);
    }

    public static BpfInstruction[] Build(GateHook hook, BpfMap addresses, BpfMap gates)
    {
        var (code, pass) = (new BpfAssembler(), new BpfLabel("pass"));
        var (notIp4, notIp6) = (new BpfLabel("not IPv4"), new BpfLabel("not IPv6"));
        code.Move(R6, R1);
        code.Store(BpfSize.Double, Frame, -KeyLength, 0);
        code.Store(BpfSize.Double, Frame, -KeyLength / 2, 0);
        code.Load(BpfSize.Word, R7, R6, SkbProtocol);
        code.NetworkOrder(R7, 16);

        code.JumpIf(BpfCondition.NotEqual, R7, 0x0800, notIp4);
        if (!hook.Egress)
            Try(Ip4Destination, 4);
        Try(Ip4Source, 4);
        code.Jump(pass);

        code.Mark(notIp4);
        code.JumpIf(BpfCondition.NotEqual, R7, 0x86dd, notIp6);
        if (!hook.Egress)
            Try(Ip6Destination, 16);
        Try(Ip6Source, 16);
        if (hook.Egress)
        {
            Fetch(Ip6NextHeader, 1);
            code.Load(BpfSize.Byte, R7, Frame, -1);
            code.JumpIf(BpfCondition.NotEqual, R7, Icmp6, pass);
            Try(NdTarget, 16);
        }
        code.Jump(pass);

        code.Mark(notIp6);
        if (hook.Egress)
        {
            code.JumpIf(BpfCondition.NotEqual, R7, 0x0806, pass);
            Try(ArpSender, 4);
        }

        code.Mark(pass);
        code.Move(R0, BpfVerdict.Next);
        code.Exit();
        return code.Assemble();

        // Into the end of the key.
        void Fetch(int offset, int length)
        {
            code.Move(R1, R6);
            code.Move(R2, hook.Ethernet ? Ethernet + offset : offset);
            code.Move(R3, Frame);
            code.Alu(BpfArithmetic.Add, R3, -length);
            code.Move(R4, length);
            if (!hook.Ethernet)
                code.Move(R5, FromNetworkHeader);
            code.Call(hook.Ethernet ? BpfHelper.SocketBufferLoadBytes : BpfHelper.SocketBufferLoadBytesRelative);
            code.JumpIf(BpfCondition.NotEqual, R0, 0, pass);
        }

        void Try(int offset, int length)
        {
            var noVip = new BpfLabel("no VIP");
            Fetch(offset, length);
            code.LoadMap(R1, addresses.Fd);
            code.Move(R2, Frame);
            code.Alu(BpfArithmetic.Add, R2, -KeyLength);
            code.Call(BpfHelper.MapLookup);
            code.JumpIf(BpfCondition.Equal, R0, 0, noVip);
            code.Load(BpfSize.Word, R3, R0, 0);
            code.Alu(BpfArithmetic.Multiply, R3, GateHook.All.Count);
            code.Alu(BpfArithmetic.Add, R3, (int)hook.Slot);
            code.Move(R1, R6);
            code.LoadMap(R2, gates.Fd);
            code.Call(BpfHelper.TailCall);
            code.Mark(noVip);
        }
    }
}
