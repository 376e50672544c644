using OverlayNet.Kernel.Bpf;
using static OverlayNet.Kernel.Bpf.BpfRegister;

namespace OverlayNet.Vip.Balancers.Ebpf;

/// <content>From the address asked for to a real server.</content>
internal sealed partial class SocketProgram
{
    /// <summary>r8 = how the destination is answered on one of the networks at r7.</summary>
    /// <param name="protocol">The hook's only protocol; null: the context says.</param>
    private void FindFrontend(BpfLabel none, byte? protocol)
    {
        BpfLabel found = new("found"), ready = new("ready"), known = new("known");
        if (protocol is null)
        {
            _b.Load(BpfSize.Word, R1, R6, Protocol);
            _b.JumpIf(BpfCondition.Equal, R1, VipPort.Tcp, known);
            _b.JumpIf(BpfCondition.NotEqual, R1, VipPort.Udp, none);
            _b.Mark(known);
        }
        _b.Store(BpfSize.Word, Frame, Key + FrontendKey.PortAt, 0);
        for (var i = 0; i < SocketTables.MaxNetworks; i++)
        {
            _b.Load(BpfSize.Word, R1, R7, NetnsNetworks.CountAt);
            _b.JumpIf(BpfCondition.LessOrEqual, R1, i, none);
            _b.Load(BpfSize.Word, R1, R7, NetnsNetworks.NetworkAt + 4 * i);
            _b.Store(BpfSize.Word, Frame, Key + FrontendKey.NetworkAt, R1);
            Lookup(maps.Frontends, Key);
            _b.JumpIf(BpfCondition.NotEqual, R0, 0, found);
        }
        _b.Jump(none);

        _b.Mark(found);
        _b.Load(BpfSize.Byte, R1, R0, Frontend.FlagsAt);
        _b.Alu(BpfArithmetic.And, R1, (int)FrontendFlags.PortsOnly);
        _b.JumpIf(BpfCondition.Equal, R1, 0, ready);
        _b.Store(BpfSize.Half, Frame, Key + FrontendKey.PortAt, R9);
        if (protocol is { } fixedProtocol)
        {
            _b.Store(BpfSize.Byte, Frame, Key + FrontendKey.ProtocolAt, fixedProtocol);
        }
        else
        {
            _b.Load(BpfSize.Word, R1, R6, Protocol);
            _b.Store(BpfSize.Byte, Frame, Key + FrontendKey.ProtocolAt, R1);
        }
        Lookup(maps.Frontends, Key);
        _b.JumpIf(BpfCondition.Equal, R0, 0, none);
        _b.Mark(ready);
        _b.Move(R8, R0);
    }

    /// <summary>
    /// A datagram socket is connected to the VIP itself while the frontend at r8 has no backend. The balancer behind refuses its
    /// datagrams, and serves them as soon as there is one.
    /// </summary>
    private void LeaveDatagramsWithoutBackend(BpfLabel untranslated)
    {
        var served = new BpfLabel("served");
        _b.Load(BpfSize.Word, R1, R8, Frontend.SlotCountAt);
        _b.JumpIf(BpfCondition.NotEqual, R1, 0, served);
        _b.Load(BpfSize.Word, R1, R6, Protocol);
        _b.JumpIf(BpfCondition.Equal, R1, VipPort.Udp, untranslated);
        _b.Mark(served);
    }

    /// <summary>
    /// A socket whose peer is the VIP itself accepts replies only from there, so the balancer behind has to serve it. This hook sees its
    /// datagrams if the program repeats the address, and always for an IPv4-mapped peer.
    /// </summary>
    private void LeaveSocketsConnectedToVip()
    {
        // struct bpf_sock (linux/bpf.h).
        const int peerPort = 48, peer4 = 52, peer6 = 56;
        // if (sk.dst_port == port && sk.dst_ip == key.address) pass
        var other = new BpfLabel("not connected to the VIP");
        _b.Load(BpfSize.Double, R2, R6, SocketPointer);
        _b.Load(BpfSize.Word, R1, R2, peerPort);
        _b.JumpIf(BpfCondition.NotEqual, R1, R9, other);
        for (var at = six ? 0 : 12; at < 16; at += 4)
        {
            _b.Load(BpfSize.Word, R1, R2, six ? peer6 + at : peer4);
            _b.Load(BpfSize.Word, R3, Frame, Key + at);
            _b.JumpIf(BpfCondition.NotEqual, R1, R3, other);
        }
        _b.Jump(_pass);
        _b.Mark(other);
    }

    /// <summary>For the backend at r0 and the family of the frontend at r8. Uses r2 and r3.</summary>
    private void JumpIfSkipsFamily(BpfLabel skips)
    {
        BpfLabel ofSix = new("skipsSix"), serves = new("serves");
        _b.Load(BpfSize.Word, R2, R0, BackendRecord.FlagsAt);
        _b.Load(BpfSize.Byte, R3, R8, Frontend.FlagsAt);
        _b.JumpIf(BpfCondition.AnyBit, R3, (int)FrontendFlags.Six, ofSix);
        _b.JumpIf(BpfCondition.AnyBit, R2, (int)BackendFlags.SkipsFour, skips);
        _b.Jump(serves);
        _b.Mark(ofSix);
        _b.JumpIf(BpfCondition.AnyBit, R2, (int)BackendFlags.SkipsSix, skips);
        _b.Mark(serves);
    }

    /// <summary>r7 = a real server for the frontend at r8; its index and generation in the frame.</summary>
    private void Select(BpfLabel none)
    {
        BpfLabel fresh = new("fresh"), turn = new("turn"), weighted = new("weighted"), slot = new("slot"), first = new("first"),
            chosen = new("chosen"), counted = new("counted"),
            ofSix = new("ofSix"), taken = new("taken"), stream = new("stream"), modulo = new("modulo");
        _canRefuse = true;
        _b.Load(BpfSize.Word, R1, R8, Frontend.SlotCountAt);
        _b.JumpIf(BpfCondition.Equal, R1, 0, _refuse);

        _b.Load(BpfSize.Word, R1, R8, Frontend.AffinityAt);
        _b.JumpIf(BpfCondition.Equal, R1, 0, fresh);
        _b.Load(BpfSize.Double, R1, Frame, Netns);
        _b.Store(BpfSize.Double, Frame, AffinityKeyAt + AffinityKey.NetnsAt, R1);
        _b.Load(BpfSize.Word, R1, R8, Frontend.ServiceAt);
        _b.Store(BpfSize.Word, Frame, AffinityKeyAt + AffinityKey.ServiceAt, R1);
        // A real server may lack one family's address: each family has its own favourite.
        _b.Load(BpfSize.Byte, R1, R8, Frontend.FlagsAt);
        _b.Alu(BpfArithmetic.And, R1, (int)FrontendFlags.Six);
        _b.Store(BpfSize.Word, Frame, AffinityKeyAt + AffinityKey.FamilyAt, R1);
        Lookup(maps.Affinity, AffinityKeyAt);
        _b.JumpIf(BpfCondition.Equal, R0, 0, fresh);
        _b.Load(BpfSize.Double, R1, Frame, Now);
        _b.Load(BpfSize.Double, R2, R0, Affinity.LastAt);
        _b.Alu(BpfArithmetic.Subtract, R1, R2);
        _b.Load(BpfSize.Word, R2, R8, Frontend.AffinityAt);
        _b.MoveLong(R3, 1_000_000_000);
        _b.Alu(BpfArithmetic.Multiply, R2, R3);
        _b.JumpIf(BpfCondition.SignedGreater, R1, R2, fresh);
        _b.Load(BpfSize.Word, R1, R0, Affinity.BackendAt);
        _b.Store(BpfSize.Word, Frame, Backend, R1);
        _b.Load(BpfSize.Word, R1, R0, Affinity.GenerationAt);
        _b.Store(BpfSize.Word, Frame, Generation, R1);
        _b.Move(R7, R0);
        Lookup(maps.Backends, Backend);
        _b.JumpIf(BpfCondition.Equal, R0, 0, fresh);
        _b.Load(BpfSize.Word, R1, Frame, Generation);
        _b.Load(BpfSize.Word, R2, R0, BackendRecord.GenerationAt);
        _b.JumpIf(BpfCondition.NotEqual, R1, R2, fresh);
        _b.Load(BpfSize.Word, R1, R0, BackendRecord.FlagsAt);
        _b.Alu(BpfArithmetic.And, R1, (int)BackendFlags.Accepts);
        _b.JumpIf(BpfCondition.Equal, R1, 0, fresh);
        JumpIfSkipsFamily(fresh);
        _b.Load(BpfSize.Double, R1, Frame, Now);
        _b.Store(BpfSize.Double, R7, Affinity.LastAt, R1);
        _b.Move(R7, R0);
        _b.Jump(chosen);

        _b.Mark(fresh);
        _b.Load(BpfSize.Word, R1, R8, Frontend.ServiceAt);
        _b.Store(BpfSize.Word, Frame, Index, R1);
        Lookup(maps.Services, Index);
        _b.JumpIf(BpfCondition.Equal, R0, 0, none);
        _b.Load(BpfSize.Byte, R3, R8, Frontend.FlagsAt);
        _b.Load(BpfSize.Word, R4, R8, Frontend.SlotCountAt);
        _b.Move(R5, 0);
        _b.JumpIf(BpfCondition.AnyBit, R3, (int)FrontendFlags.ByClient, turn);
        _b.Move(R2, 1);
        _b.Load(BpfSize.Word, R1, R6, Protocol);
        _b.JumpIf(BpfCondition.NotEqual, R1, VipPort.Udp, stream);
        _b.Alu(BpfArithmetic.Add, R0, ServiceRecord.OfDatagrams);
        _b.Mark(stream);
        _b.JumpIf(BpfCondition.AnyBit, R3, (int)FrontendFlags.Six, ofSix);
        _b.AtomicFetchAdd(BpfSize.Word, R0, ServiceRecord.TurnAt, R2);
        _b.Jump(taken);
        _b.Mark(ofSix);
        _b.AtomicFetchAdd(BpfSize.Word, R0, ServiceRecord.Turn6At, R2);
        _b.Mark(taken);
        _b.JumpIf(BpfCondition.AnyBit, R3, (int)FrontendFlags.Even, counted);
        _b.Jump(weighted);
        _b.Mark(turn);
        _b.Load(BpfSize.Double, R2, Frame, Netns);
        // Turns times the golden ratio spread evenly at every length (a Weyl sequence): weights are met exactly over few
        // connections, which chance would need thousands for.
        _b.Mark(weighted);
        _b.MoveLong(R1, 0x9e3779b97f4a7c15);
        _b.Alu(BpfArithmetic.Multiply, R2, R1);
        _b.Alu(BpfArithmetic.ShiftRight, R2, 32);
        _b.Alu(BpfArithmetic.Multiply, R2, R4);
        _b.Alu32(BpfArithmetic.Move, R5, R2);
        _b.Alu(BpfArithmetic.ShiftRight, R2, 32);
        _b.Jump(slot);
        _b.Mark(counted);
        // Resolver libraries connect a UDP socket to each address of a name only to sort them (RFC 6724 section 6); the program that asked
        // then connects one of its own. With an even number of real servers it would always meet the same half: each round begins one
        // further.
        _b.JumpIf(BpfCondition.AnyBit, R4, 1, modulo);
        _b.Load(BpfSize.Word, R1, R6, Protocol);
        _b.JumpIf(BpfCondition.NotEqual, R1, VipPort.Udp, modulo);
        _b.Move(R1, R2);
        _b.Alu(BpfArithmetic.Divide, R1, R4);
        _b.Alu(BpfArithmetic.Add, R2, R1);
        _b.Mark(modulo);
        _b.Alu(BpfArithmetic.Modulo, R2, R4);
        _b.Mark(slot);
        _b.Store(BpfSize.Double, Frame, Fraction, R5);
        _b.Load(BpfSize.Word, R1, R8, Frontend.SlotBaseAt);
        _b.Alu(BpfArithmetic.Add, R2, R1);
        _b.Store(BpfSize.Word, Frame, Index, R2);
        Lookup(maps.Slots, Index);
        _b.JumpIf(BpfCondition.Equal, R0, 0, none);
        _b.Load(BpfSize.Double, R1, Frame, Fraction);
        _b.Load(BpfSize.Word, R2, R0, Slot.ThresholdAt);
        _b.Load(BpfSize.Word, R3, R0, Slot.FirstAt);
        _b.JumpIf(BpfCondition.Less, R1, R2, first);
        _b.Load(BpfSize.Word, R3, R0, Slot.SecondAt);
        _b.Mark(first);
        _b.Store(BpfSize.Word, Frame, Backend, R3);
        Lookup(maps.Backends, Backend);
        _b.JumpIf(BpfCondition.Equal, R0, 0, none);
        _b.Move(R7, R0);
        _b.Load(BpfSize.Word, R1, R7, BackendRecord.GenerationAt);
        _b.Store(BpfSize.Word, Frame, Generation, R1);
        _b.Load(BpfSize.Word, R1, R8, Frontend.AffinityAt);
        _b.JumpIf(BpfCondition.Equal, R1, 0, chosen);
        _b.Load(BpfSize.Word, R1, Frame, Backend);
        _b.Store(BpfSize.Word, Frame, AffinityAt + Affinity.BackendAt, R1);
        _b.Load(BpfSize.Word, R1, Frame, Generation);
        _b.Store(BpfSize.Word, Frame, AffinityAt + Affinity.GenerationAt, R1);
        _b.Load(BpfSize.Double, R1, Frame, Now);
        _b.Store(BpfSize.Double, Frame, AffinityAt + Affinity.LastAt, R1);
        Update(maps.Affinity, AffinityKeyAt, AffinityAt);
        _b.Mark(chosen);
    }

    /// <summary>Address and port of the real server at r7, for the frontend at r8, into the frame.</summary>
    private void ReadReal()
    {
        BpfLabel four = new("four"), port = new("port");
        _b.Load(BpfSize.Byte, R1, R8, Frontend.FlagsAt);
        _b.Alu(BpfArithmetic.And, R1, (int)FrontendFlags.Six);
        _b.JumpIf(BpfCondition.Equal, R1, 0, four);
        CopyAddress(R7, BackendRecord.Address6At);
        _b.Jump(port);
        _b.Mark(four);
        _b.Store(BpfSize.Double, Frame, Real, 0);
        _b.Store(BpfSize.Word, Frame, Real + 8, unchecked((int)0xffff0000));
        _b.Load(BpfSize.Word, R1, R7, BackendRecord.Address4At);
        _b.Store(BpfSize.Word, Frame, Real + 12, R1);
        _b.Mark(port);
        LoadPort(R1, R7);
        _b.Store(BpfSize.Half, Frame, RealPort, R1);
    }

    /// <summary>The backend's port for the frontend at r8 and the port asked for.</summary>
    private void LoadPort(BpfRegister into, BpfRegister backend)
    {
        var known = new BpfLabel("port known");
        _b.Load(BpfSize.Half, into, backend, BackendRecord.PortAt);
        _b.JumpIf(BpfCondition.NotEqual, into, 0, known);
        _b.Load(BpfSize.Half, into, R8, Frontend.TargetAt);
        _b.JumpIf(BpfCondition.NotEqual, into, 0, known);
        _b.Move(into, R9);
        _b.Mark(known);
    }
}
