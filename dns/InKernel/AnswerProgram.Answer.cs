using OverlayNet.Kernel.Bpf;
using static OverlayNet.Kernel.Bpf.BpfRegister;

namespace OverlayNet.Dns.InKernel;

/// <summary>From the query in the frame and the record found to the answer on its way back.</summary>
internal sealed partial class AnswerProgram
{
    /// <summary>
    /// Prepares the UDP checksum. A datagram that never left this machine has none yet: the field holds the pseudo
    /// header's sum (RFC 768), for whoever completes it (CHECKSUM_PARTIAL, linux/skbuff.h). It is kept so, for the
    /// answer's length. (A whole checksum is taken for it once in 65,536 times; the answer is then dropped, and asked for
    /// again.) One that has a whole checksum is answered without over IPv4 and left to the daemon over IPv6,
    /// which knows no datagrams without (RFC 8200 section 8.1). The pseudo header's sum without the length takes the
    /// key's place in the frame, which nobody needs any more; 0: no checksum.
    /// </summary>
    private void Checksum(bool six, int udp)
    {
        BpfLabel partial = new("partial"), known = new("checksum known");
        _b.Move(R3, 0);
        for (var at = six ? 8 : 12; at < (six ? Ip6Length : Ip4Length); at += 4)
        {
            _b.Load(BpfSize.Word, R1, Frame, Ip + at);
            _b.Alu(BpfArithmetic.Add, R3, R1);
        }

        _b.Alu(BpfArithmetic.Add, R3, Swapped(Udp));
        _b.Move(R4, R3);
        _b.Load(BpfSize.Half, R1, Frame, udp + 4);
        _b.Alu(BpfArithmetic.Add, R4, R1);
        Fold(R4);
        _b.Load(BpfSize.Half, R1, Frame, udp + 6);
        _b.JumpIf(BpfCondition.Equal, R1, R4, partial);
        if (six)
        {
            _b.Jump(_left);
        }
        else
        {
            _b.Store(BpfSize.Double, Frame, Key, 0);
            _b.Jump(known);
        }

        _b.Mark(partial);
        _b.Store(BpfSize.Double, Frame, Key, R3);
        _b.Mark(known);
    }

    /// <summary>The OPT behind the record; r8 becomes the octets added, without the OPT's, which the query had, too.</summary>
    private void WriteAnswer()
    {
        // r8 = record[0] == 0 ? 33 : type == A ? 16 : 28; opt = record + r8
        BpfLabel four = new("A"), some = new("an address"), sized = new("size known");
        _b.Load(BpfSize.Byte, R8, Frame, Answer);
        _b.JumpIf(BpfCondition.NotEqual, R8, 0, some);
        _b.Move(R8, AnswerRecord.SoaRecord);
        WriteOpt(AnswerRecord.SoaRecord);
        _b.Jump(sized);
        _b.Mark(some);
        _b.Load(BpfSize.Byte, R1, Frame, Tail + 1);
        _b.JumpIf(BpfCondition.Equal, R1, (int)RrType.A, four);
        _b.Move(R8, AnswerRecord.Ipv6Record);
        WriteOpt(AnswerRecord.Ipv6Record);
        _b.Jump(sized);
        _b.Mark(four);
        _b.Move(R8, AnswerRecord.Ipv4Record);
        WriteOpt(AnswerRecord.Ipv4Record);
        _b.Mark(sized);

        // Its other octets are 0, as are those behind the record.
        void WriteOpt(int at)
        {
            _b.Store(BpfSize.Byte, Frame, Answer + at + 2, (int)RrType.OPT);
            _b.Store(BpfSize.Byte, Frame, Answer + at + 3, DnsLimits.EdnsUdp >> 8);
            _b.Store(BpfSize.Byte, Frame, Answer + at + 4, DnsLimits.EdnsUdp & 0xff);
            _b.Load(BpfSize.Byte, R1, Frame, Tail + 11);
            _b.Alu(BpfArithmetic.And, R1, DnssecOk);
            _b.Store(BpfSize.Byte, Frame, Answer + at + 7, R1);
        }
    }

    /// <summary>The head of the answer: everything that has a direction turned round, lengths and checksums for what is added.</summary>
    private void WriteHead(bool six, int udp)
    {
        var dns = udp + UdpLength;
        for (var at = 0; at < 6; at += 2)
            Swap(BpfSize.Half, Packet + at, Packet + 6 + at);
        var (source, destination, width) = six ? (8, 24, 16) : (12, 16, 4);
        for (var at = 0; at < width; at += 4)
            Swap(BpfSize.Word, Ip + source + at, Ip + destination + at);
        Swap(BpfSize.Half, udp, udp + 2);
        Grow(Ip + (six ? 4 : 2));
        Grow(udp + 4);
        _b.Store(BpfSize.Byte, Frame, Ip + (six ? 7 : 8), TimeToLive);
        if (!six)
        {
            _b.Store(BpfSize.Half, Frame, Ip + 10, 0);
            _b.Move(R3, 0);
            for (var at = 0; at < Ip4Length; at += 4)
            {
                _b.Load(BpfSize.Word, R1, Frame, Ip + at);
                _b.Alu(BpfArithmetic.Add, R3, R1);
            }

            Fold(R3);
            _b.Alu(BpfArithmetic.Xor, R3, 0xffff);
            _b.Store(BpfSize.Half, Frame, Ip + 10, R3);
        }

        var whole = new BpfLabel("no checksum");
        _b.Load(BpfSize.Double, R3, Frame, Key);
        _b.JumpIf(BpfCondition.Equal, R3, 0, whole);
        _b.Load(BpfSize.Half, R1, Frame, udp + 4);
        _b.Alu(BpfArithmetic.Add, R3, R1);
        Fold(R3);
        _b.Mark(whole);
        _b.Store(BpfSize.Half, Frame, udp + 6, R3);

        _b.Load(BpfSize.Byte, R1, Frame, dns + 2);
        _b.Alu(BpfArithmetic.And, R1, Rd);
        _b.Alu(BpfArithmetic.Or, R1, Qr | Aa);
        _b.Store(BpfSize.Byte, Frame, dns + 2, R1);
        _b.Load(BpfSize.Byte, R1, Frame, dns + 3);
        _b.Alu(BpfArithmetic.And, R1, Cd);
        _b.Alu(BpfArithmetic.Or, R1, Ra);
        _b.Store(BpfSize.Byte, Frame, dns + 3, R1);
        // An address is in the answer section, and the SOA record in the authority section.
        BpfLabel empty = new("no address"), counted = new("record counted");
        _b.JumpIf(BpfCondition.Equal, R8, AnswerRecord.SoaRecord, empty);
        _b.Store(BpfSize.Half, Frame, dns + 6, Swapped(1));
        _b.Jump(counted);
        _b.Mark(empty);
        _b.Store(BpfSize.Half, Frame, dns + 8, Swapped(1));
        _b.Mark(counted);

        void Swap(BpfSize size, int first, int second)
        {
            _b.Load(size, R1, Frame, first);
            _b.Load(size, R2, Frame, second);
            _b.Store(size, Frame, first, R2);
            _b.Store(size, Frame, second, R1);
        }

        void Grow(int at)
        {
            _b.Load(BpfSize.Half, R1, Frame, at);
            _b.NetworkOrder(R1, 16);
            _b.Alu(BpfArithmetic.Add, R1, R8);
            _b.NetworkOrder(R1, 16);
            _b.Store(BpfSize.Half, Frame, at, R1);
        }
    }

    private void Send(int head)
    {
        BpfLabel counted = new("counted"), plain = new("without OPT");
        _b.Move(R1, R6);
        _b.Load(BpfSize.Word, R2, R6, ContextLength);
        _b.Alu(BpfArithmetic.Add, R2, R8);
        _b.Move(R3, 0);
        _b.Call(BpfHelper.SocketBufferChangeTail);
        _b.JumpIf(BpfCondition.NotEqual, R0, 0, _left);

        _b.Move(R1, R6);
        _b.Move(R2, 0);
        FrameAddress(R3, Packet);
        _b.Move(R4, head);
        _b.Move(R5, 0);
        _b.Call(BpfHelper.SocketBufferStoreBytes);
        _b.JumpIf(BpfCondition.NotEqual, R0, 0, _drop);

        _b.Move(R1, R6);
        _b.Move(R2, R7);
        _b.Alu(BpfArithmetic.Add, R2, head + QuestionTail);
        FrameAddress(R3, Answer);
        _b.Move(R4, R8);
        _b.Move(R5, 0);
        _b.JumpIf(BpfCondition.Equal, R9, 0, plain);
        _b.Alu(BpfArithmetic.Add, R4, OptLength);
        _b.Mark(plain);
        _b.Call(BpfHelper.SocketBufferStoreBytes);
        _b.JumpIf(BpfCondition.NotEqual, R0, 0, _drop);

        Count(AnswerCounters.AnsweredAt);
        _b.JumpIf(BpfCondition.Equal, R9, 0, counted);
        Count(AnswerCounters.EdnsAt);
        _b.Mark(counted);
        _b.Load(BpfSize.Word, R1, R6, ContextInterface);
        _b.Move(R2, 0);
        _b.Call(BpfHelper.Redirect);
        _b.Exit();
    }

    /// <summary>Folds a sum of words into 16 bits with end-around carry (RFC 1071), whatever the byte order.</summary>
    private void Fold(BpfRegister register)
    {
        // A sum of ten words has 36 bits: once to 32 or little more, three times to 16.
        var scratch = register == R1 ? R2 : R1;
        foreach (var (mask, shift) in new[] { (0, 32), (0xffff, 16), (0xffff, 16), (0xffff, 16) })
        {
            _b.Move(scratch, register);
            _b.Alu(BpfArithmetic.ShiftRight, scratch, shift);
            if (mask != 0)
                _b.Alu(BpfArithmetic.And, register, mask);
            else
                _b.Alu32(BpfArithmetic.Move, register, register);
            _b.Alu(BpfArithmetic.Add, register, scratch);
        }
    }
}
