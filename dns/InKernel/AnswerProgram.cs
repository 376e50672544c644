using System.Runtime.InteropServices;
using OverlayNet.Kernel.Bpf;
using static OverlayNet.Kernel.Bpf.BpfRegister;

namespace OverlayNet.Dns.InKernel;

/// <summary>
/// The program that answers queries where they arrive, at tc's ingress hook of the device that has a listener's address, or
/// of the near end of the asker's veth pair: a query for one of the <see cref="AnswerMaps.Answers"/> becomes its answer and
/// leaves by the same device; everything else passes on to the daemon's socket untouched. It takes plain queries only: one
/// question, no record but an OPT of version 0 without options (RFC 6891), a UDP datagram in one piece, no IP options.
/// </summary>
/// <remarks>
/// r6 is the context (struct __sk_buff, linux/bpf.h), r7 the octets of the name, r8 those of the record, r9 whether there is
/// an OPT. The frame holds the packet's head so that the IP header is aligned, the keys and the answer.
/// </remarks>
internal sealed partial class AnswerProgram
{
    private const int ContextLength = 0, ContextProtocol = 16,
        ContextInterface = 40, ContextTcIndex = 44, ContextData = 76, ContextDataEnd = 80;
    private const int Ethernet = 14, Ip4Length = 20, Ip6Length = 40, UdpLength = 8, HeaderLength = 12, QuestionTail = 4, OptLength = 11;
    private const int Udp = 17, TimeToLive = 64;

    // The frame, downwards from r10.
    private const int Ip = -64, Packet = Ip - Ethernet,
        Key = -160, Name = Key + AnswerKey.NameAt, Listener = -184, Client = -200, Window = -216,
        Tail = -232, Answer = -280, Generation = -288;

    /// <summary>In a packet's tc_index: looked at already, at the asker's port, and left to the daemon. The bridge's program need not look
    /// again.</summary>
    private const int LeftMark = 0x4f4e;

    private const byte Qr = 0x80, Aa = 0x04, Rd = 0x01, Ra = 0x80, Cd = 0x10, DnssecOk = 0x80;

    private readonly BpfAssembler _b = new();
    private readonly BpfLabel _pass = new("pass");
    private readonly BpfLabel _left = new("left to the daemon");
    private readonly BpfLabel _drop = new("drop");
    private readonly AnswerMaps _maps;
    private readonly int _queriesPerSecond;

    private AnswerProgram(AnswerMaps maps, int queriesPerSecond) => (_maps, _queriesPerSecond) = (maps, queriesPerSecond);

    /// <param name="listeners">Their number in <see cref="AnswerMaps.Listeners"/>.</param>
    /// <param name="port">Port asked at, host order, besides <see cref="DnsPorts.Redirected"/>.</param>
    /// <param name="queriesPerSecond">Of one client; what is beyond is left to the daemon. 0: no limit.</param>
    public static BpfInstruction[] Build(AnswerMaps maps, uint listeners, int port, int queriesPerSecond)
    {
        var program = new AnswerProgram(maps, queriesPerSecond);
        program.Write(listeners, port);
        return program._b.Assemble();
    }

    private void Write(uint listeners, int port)
    {
        var ip6 = new BpfLabel("ip6");
        _b.Move(R6, R1);
        _b.Load(BpfSize.Word, R1, R6, ContextTcIndex);
        _b.JumpIf(BpfCondition.Equal, R1, LeftMark, _pass);
        _b.Load(BpfSize.Word, R1, R6, ContextProtocol);
        _b.NetworkOrder(R1, 16);
        _b.JumpIf(BpfCondition.Equal, R1, 0x86dd, ip6);
        _b.JumpIf(BpfCondition.NotEqual, R1, 0x0800, _pass);
        Family(six: false, listeners, port);
        _b.Mark(ip6);
        Family(six: true, listeners, port);

        _b.Mark(_left);
        Count(AnswerCounters.PassedAt);
        _b.Move(R1, LeftMark);
        _b.Store(BpfSize.Word, R6, ContextTcIndex, R1);
        _b.Mark(_pass);
        _b.Move(R0, BpfVerdict.Next);
        _b.Exit();
        _b.Mark(_drop);
        _b.Move(R0, BpfVerdict.Drop);
        _b.Exit();
    }

    private void Family(bool six, uint listeners, int port)
    {
        var udp = Ip + (six ? Ip6Length : Ip4Length);
        var head = Ethernet + (six ? Ip6Length : Ip4Length) + UdpLength + HeaderLength;
        ReadHead(six, udp, head, port);
        FindNetwork(six, listeners);
        FindScope(six);
        ReadQuestion(head);
        LowerName();
        FindRecord();
        Limit(six);
        Checksum(six, udp);
        WriteAnswer();
        WriteHead(six, udp);
        Send(head);
    }

    /// <summary>The headers into the frame; passes whatever is not a query of the plain kind to the port.</summary>
    private void ReadHead(bool six, int udp, int head, int port)
    {
        var dns = udp + UdpLength;
        // Everything a container sends comes by here: what is not UDP to the port goes on after a few loads. A header that is
        // elsewhere than expected is looked at properly below, or left to the daemon.
        var udpAt = udp - Packet;
        _b.Load(BpfSize.Word, R2, R6, ContextData);
        _b.Load(BpfSize.Word, R3, R6, ContextDataEnd);
        _b.Move(R1, R2);
        _b.Alu(BpfArithmetic.Add, R1, UdpLength + udpAt);
        _b.JumpIf(BpfCondition.Greater, R1, R3, _pass);
        _b.Load(BpfSize.Byte, R1, R2, Ethernet + (six ? 6 : 9));
        _b.JumpIf(BpfCondition.NotEqual, R1, Udp, _pass);
        _b.Load(BpfSize.Half, R1, R2, 2 + udpAt);
        var asked = new BpfLabel("to a listener's port");
        _b.JumpIf(BpfCondition.Equal, R1, Swapped(DnsPorts.Redirected), asked);
        _b.JumpIf(BpfCondition.NotEqual, R1, Swapped(port), _pass);
        _b.Mark(asked);

        _b.Move(R1, R6);
        _b.Move(R2, 0);
        FrameAddress(R3, Packet);
        _b.Move(R4, head);
        _b.Call(BpfHelper.SocketBufferLoadBytes);
        _b.JumpIf(BpfCondition.NotEqual, R0, 0, _pass);

        if (!six)
        {
            _b.Load(BpfSize.Byte, R1, Frame, Ip);
            _b.JumpIf(BpfCondition.NotEqual, R1, 0x45, _pass);
            // Neither a fragment nor one with others to come.
            _b.Load(BpfSize.Half, R1, Frame, Ip + 6);
            _b.JumpIf(BpfCondition.AnyBit, R1, Swapped(0x3fff), _pass);
        }

        // The lengths of frame, IP and UDP agree: r7 is that of the UDP datagram.
        _b.Load(BpfSize.Half, R7, Frame, udp + 4);
        _b.NetworkOrder(R7, 16);
        _b.Load(BpfSize.Half, R1, Frame, Ip + (six ? 4 : 2));
        _b.NetworkOrder(R1, 16);
        if (!six)
            _b.Alu(BpfArithmetic.Subtract, R1, Ip4Length);
        _b.JumpIf(BpfCondition.NotEqual, R1, R7, _pass);
        _b.Load(BpfSize.Word, R2, R6, ContextLength);
        _b.Alu(BpfArithmetic.Subtract, R2, Ethernet + (six ? Ip6Length : Ip4Length));
        _b.JumpIf(BpfCondition.NotEqual, R1, R2, _pass);

        // A query: no flag but RD in the first octet, one question, nothing else but perhaps one additional record.
        _b.Load(BpfSize.Byte, R1, Frame, dns + 2);
        _b.JumpIf(BpfCondition.AnyBit, R1, 0xff & ~Rd, _pass);
        _b.Load(BpfSize.Word, R1, Frame, dns + 4);
        _b.JumpIf(BpfCondition.NotEqual, R1, Swapped(1), _pass);
        _b.Load(BpfSize.Word, R9, Frame, dns + 8);
        _b.Alu(BpfArithmetic.ShiftRight, R9, 24);
        _b.JumpIf(BpfCondition.Greater, R9, 1, _pass);
        _b.Load(BpfSize.Half, R1, Frame, dns + 8);
        _b.JumpIf(BpfCondition.NotEqual, R1, 0, _pass);
        _b.Load(BpfSize.Byte, R1, Frame, dns + 10);
        _b.JumpIf(BpfCondition.NotEqual, R1, 0, _pass);
    }

    /// <summary>The network whose listener was asked, into the key; passes what goes elsewhere, also by another container's
    /// hands.</summary>
    private void FindNetwork(bool six, uint listeners)
    {
        _b.Store(BpfSize.Word, Frame, Listener, (int)listeners);
        _b.Store(BpfSize.Word, Frame, Listener + ListenerKey.RoleAt, ListenerKey.ListenerRole);
        CopyAddress(six, Listener + ListenerKey.AddressAt, Ip + (six ? 24 : 16));
        _b.LoadMap(R1, _maps.Listeners.Fd);
        FrameAddress(R2, Listener);
        _b.Call(BpfHelper.MapLookup);
        _b.JumpIf(BpfCondition.Equal, R0, 0, _pass);
        for (var at = 0; at < 6; at += 2)
        {
            _b.Load(BpfSize.Half, R1, R0, ListenerValue.MacAt + at);
            _b.Load(BpfSize.Half, R2, Frame, Packet + at);
            _b.JumpIf(BpfCondition.NotEqual, R1, R2, _pass);
        }

        _b.Load(BpfSize.Word, R1, R0, ListenerValue.NetworkAt);
        _b.Store(BpfSize.Word, Frame, Key + AnswerKey.NetworkAt, R1);
    }

    /// <summary>For a client on several networks, replaces the network in the key with the client's scope.</summary>
    private void FindScope(bool six)
    {
        var found = new BpfLabel("scope found");
        _b.Load(BpfSize.Word, R1, Frame, Key + AnswerKey.NetworkAt);
        _b.Store(BpfSize.Word, Frame, Listener, R1);
        _b.Store(BpfSize.Word, Frame, Listener + ListenerKey.RoleAt, ListenerKey.ClientRole);
        CopyAddress(six, Listener + ListenerKey.AddressAt, Ip + (six ? 8 : 12));
        _b.LoadMap(R1, _maps.Listeners.Fd);
        FrameAddress(R2, Listener);
        _b.Call(BpfHelper.MapLookup);
        _b.JumpIf(BpfCondition.Equal, R0, 0, found);
        _b.Load(BpfSize.Word, R1, R0, ListenerValue.NetworkAt);
        _b.Store(BpfSize.Word, Frame, Key + AnswerKey.NetworkAt, R1);
        _b.Mark(found);
    }

    /// <summary>
    /// The name and what follows it. Its length is what the datagram leaves for it: should the name end sooner, the key
    /// is none that was ever put in, for those hold whole names with their lengths.
    /// </summary>
    private void ReadQuestion(int head)
    {
        BpfLabel plain = new("no OPT"), read = new("question read");
        _b.Alu(BpfArithmetic.Subtract, R7, UdpLength + HeaderLength + QuestionTail);
        _b.JumpIf(BpfCondition.Equal, R9, 0, plain);
        _b.Alu(BpfArithmetic.Subtract, R7, OptLength);
        _b.Mark(plain);
        _b.JumpIf(BpfCondition.SignedLess, R7, 2, _left);
        _b.JumpIf(BpfCondition.SignedGreater, R7, AnswerKey.NameRoom, _left);

        _b.Store(BpfSize.Word, Frame, Key + AnswerKey.TypeAt, 0);
        _b.Store(BpfSize.Byte, Frame, Key + AnswerKey.LengthAt, R7);
        for (var at = 0; at < AnswerKey.NameRoom; at += 8)
            _b.Store(BpfSize.Double, Frame, Name + at, 0);
        _b.Move(R1, R6);
        _b.Move(R2, head);
        FrameAddress(R3, Name);
        _b.Move(R4, R7);
        _b.Call(BpfHelper.SocketBufferLoadBytes);
        _b.JumpIf(BpfCondition.NotEqual, R0, 0, _left);

        BpfLabel opt = new("OPT");
        _b.Store(BpfSize.Double, Frame, Tail, 0);
        _b.Store(BpfSize.Double, Frame, Tail + 8, 0);
        _b.Move(R1, R6);
        _b.Move(R2, R7);
        _b.Alu(BpfArithmetic.Add, R2, head);
        FrameAddress(R3, Tail);
        _b.JumpIf(BpfCondition.NotEqual, R9, 0, opt);
        _b.Move(R4, QuestionTail);
        _b.Call(BpfHelper.SocketBufferLoadBytes);
        _b.JumpIf(BpfCondition.NotEqual, R0, 0, _left);
        _b.Jump(read);

        // Owner the root, type 41; the size is of no matter, answers are smaller than any; version 0; no options.
        _b.Mark(opt);
        _b.Move(R4, QuestionTail + OptLength);
        _b.Call(BpfHelper.SocketBufferLoadBytes);
        _b.JumpIf(BpfCondition.NotEqual, R0, 0, _left);
        Expect(Tail + 4, 0);
        Expect(Tail + 5, 0);
        Expect(Tail + 6, (int)RrType.OPT);
        Expect(Tail + 10, 0);
        Expect(Tail + 13, 0);
        Expect(Tail + 14, 0);

        // Class IN, a type of one octet: A or AAAA, for others are never put in.
        _b.Mark(read);
        Expect(Tail, 0);
        Expect(Tail + 2, 0);
        Expect(Tail + 3, 1);
        _b.Load(BpfSize.Byte, R1, Frame, Tail + 1);
        _b.Store(BpfSize.Byte, Frame, Key + AnswerKey.TypeAt, R1);

        void Expect(int at, int value)
        {
            _b.Load(BpfSize.Byte, R1, Frame, at);
            _b.JumpIf(BpfCondition.NotEqual, R1, value, _left);
        }
    }

    /// <summary>
    /// Lower-cases the name, eight octets at a time; length octets are at most 63 and no letter is. In each octet without
    /// its upper bit, adding 63 sets that bit from 'A' on, adding 37 from 'Z' + 1 on.
    /// </summary>
    private void LowerName()
    {
        var done = new BpfLabel("lower case");
        _b.MoveLong(R1, 0x7f7f7f7f7f7f7f7f);
        _b.MoveLong(R2, 0x3f3f3f3f3f3f3f3f);
        _b.MoveLong(R3, 0x2525252525252525);
        _b.MoveLong(R4, 0x8080808080808080);
        for (var at = 0; at < AnswerKey.NameRoom; at += 8)
        {
            if (at > 0)
                _b.JumpIf(BpfCondition.LessOrEqual, R7, at, done);
            _b.Load(BpfSize.Double, R5, Frame, Name + at);
            _b.Move(R0, R5);
            _b.Alu(BpfArithmetic.And, R0, R1);
            _b.Move(R8, R0);
            _b.Alu(BpfArithmetic.Add, R0, R2);
            _b.Alu(BpfArithmetic.Add, R8, R3);
            _b.Alu(BpfArithmetic.Xor, R0, R8);
            // Octets above 127 are no letters.
            _b.Move(R8, R5);
            _b.Alu(BpfArithmetic.Xor, R8, -1);
            _b.Alu(BpfArithmetic.And, R0, R8);
            _b.Alu(BpfArithmetic.And, R0, R4);
            _b.Alu(BpfArithmetic.ShiftRight, R0, 2);
            _b.Alu(BpfArithmetic.Or, R5, R0);
            _b.Store(BpfSize.Double, Frame, Name + at, R5);
        }

        _b.Mark(done);
    }

    /// <summary>The record into the frame, unless entries are taken out meanwhile (<see cref="AnswerCounters.Generation"/>).</summary>
    private void FindRecord()
    {
        ReadGeneration();
        _b.Store(BpfSize.Double, Frame, Generation, R1);
        _b.LoadMap(R1, _maps.Answers.Fd);
        FrameAddress(R2, Key);
        _b.Call(BpfHelper.MapLookup);
        _b.JumpIf(BpfCondition.Equal, R0, 0, _left);
        for (var at = 0; at < AnswerRecord.Size; at += 8)
        {
            _b.Load(BpfSize.Double, R1, R0, at);
            _b.Store(BpfSize.Double, Frame, Answer + at, R1);
        }

        for (var at = AnswerRecord.Size; at < Tail - Answer; at += 8)
            _b.Store(BpfSize.Double, Frame, Answer + at, 0);
        ReadGeneration();
        _b.Load(BpfSize.Double, R2, Frame, Generation);
        _b.JumpIf(BpfCondition.NotEqual, R1, R2, _left);
    }

    /// <summary>
    /// Into r1, in order with the loads around it. x86 keeps loads in order; other processors need an atomic operation with BPF_FETCH
    /// (instruction-set.rst), which also makes all processors contend for the counter.
    /// </summary>
    private void ReadGeneration()
    {
        // r1 = counters.generation
        _b.LoadMapValue(R2, _maps.Counters.Fd, AnswerCounters.GenerationAt);
        if (RuntimeInformation.OSArchitecture == Architecture.X64)
        {
            _b.Load(BpfSize.Double, R1, R2, 0);
            return;
        }
        _b.Move(R1, 0);
        _b.AtomicFetchAdd(BpfSize.Double, R2, 0, R1);
    }

    /// <summary>A client that asked more than its share in this second is left to the daemon, which has a limit of its own and
    /// slips.</summary>
    private void Limit(bool six)
    {
        if (_queriesPerSecond <= 0)
            return;
        BpfLabel known = new("known client"), same = new("same window"), within = new("within its share");
        CopyAddress(six, Client, Ip + (six ? 8 : 12));
        _b.Call(BpfHelper.KtimeGetCoarseNs);
        _b.Alu(BpfArithmetic.ShiftRight, R0, 30);
        _b.Store(BpfSize.Double, Frame, Window + ClientWindow.WindowAt, R0);
        _b.LoadMap(R1, _maps.Clients.Fd);
        FrameAddress(R2, Client);
        _b.Call(BpfHelper.MapLookup);
        _b.JumpIf(BpfCondition.NotEqual, R0, 0, known);
        _b.Store(BpfSize.Double, Frame, Window + ClientWindow.CountAt, 1);
        _b.LoadMap(R1, _maps.Clients.Fd);
        FrameAddress(R2, Client);
        FrameAddress(R3, Window);
        _b.Move(R4, 0);
        _b.Call(BpfHelper.MapUpdate);
        _b.Jump(within);

        _b.Mark(known);
        _b.Load(BpfSize.Double, R1, Frame, Window + ClientWindow.WindowAt);
        _b.Load(BpfSize.Double, R2, R0, ClientWindow.WindowAt);
        _b.JumpIf(BpfCondition.Equal, R1, R2, same);
        _b.Store(BpfSize.Double, R0, ClientWindow.WindowAt, R1);
        _b.Store(BpfSize.Double, R0, ClientWindow.CountAt, 0);
        _b.Mark(same);
        _b.Load(BpfSize.Double, R1, R0, ClientWindow.CountAt);
        _b.Alu(BpfArithmetic.Add, R1, 1);
        _b.Store(BpfSize.Double, R0, ClientWindow.CountAt, R1);
        _b.JumpIf(BpfCondition.LessOrEqual, R1, _queriesPerSecond, within);
        Count(AnswerCounters.LimitedAt);
        _b.Jump(_left);
        _b.Mark(within);
    }

    /// <summary>An address of the packet's head as 16 octets.</summary>
    private void CopyAddress(bool six, int to, int from)
    {
        if (six)
        {
            for (var at = 0; at < 16; at += 4)
            {
                _b.Load(BpfSize.Word, R1, Frame, from + at);
                _b.Store(BpfSize.Word, Frame, to + at, R1);
            }

            return;
        }

        _b.Store(BpfSize.Double, Frame, to, 0);
        _b.Store(BpfSize.Word, Frame, to + 8, unchecked((int)0xffff0000));
        _b.Load(BpfSize.Word, R1, Frame, from);
        _b.Store(BpfSize.Word, Frame, to + 12, R1);
    }

    private void Count(int counter)
    {
        _b.LoadMapValue(R1, _maps.Counters.Fd, counter);
        _b.Move(R2, 1);
        _b.AtomicAdd(BpfSize.Double, R1, 0, R2);
    }

    private void FrameAddress(BpfRegister register, int at)
    {
        _b.Move(register, Frame);
        _b.Alu(BpfArithmetic.Add, register, at);
    }

    /// <summary>A 16-bit number in network order, as a little-endian load sees it.</summary>
    private static int Swapped(int value) => (value & 0xff) << 8 | value >> 8;
}
