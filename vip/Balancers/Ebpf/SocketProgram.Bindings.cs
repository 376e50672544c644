using OverlayNet.Kernel.Bpf;
using static OverlayNet.Kernel.Bpf.BpfRegister;

namespace OverlayNet.Vip.Balancers.Ebpf;

/// <content>What is remembered with the socket and in the table of datagram flows.</content>
internal sealed partial class SocketProgram
{
    /// <summary>Remembers the choice with the socket and counts it; a choice it made before counts no longer.</summary>
    private void BindConnected()
    {
        BpfLabel unbound = new("unbound"), uncounted = new("uncounted");
        GetStorage(create: true);
        _b.JumpIf(BpfCondition.Equal, R0, 0, unbound);
        _b.Move(R8, R0);
        ReleaseBinding();
        FillBinding((int)SocketBinding.Connected);
        Lookup(maps.Counters, Backend);
        _b.JumpIf(BpfCondition.Equal, R0, 0, uncounted);
        _b.Move(R1, 1);
        _b.AtomicAdd(BpfSize.Double, R0, BackendCounters.ConnectionsAt, R1);
        _b.Move(R1, 1);
        _b.AtomicAdd(BpfSize.Double, R0, BackendCounters.LiveAt, R1);
        _b.Mark(uncounted);
        _b.Mark(unbound);
    }

    /// <summary>
    /// The socket diagnosis shows socket storage for TCP only: what a connected datagram socket is bound to is found
    /// by its cookie, when the real server goes and the socket with it.
    /// </summary>
    private void RememberDatagramPeer()
    {
        var stream = new BpfLabel("stream");
        _b.Load(BpfSize.Word, R1, R6, Protocol);
        _b.JumpIf(BpfCondition.NotEqual, R1, VipPort.Udp, stream);
        ReadSocketCookie();
        RememberVip();
        _b.Mark(stream);
    }

    private void ReadSocketCookie()
    {
        _b.Move(R1, R6);
        _b.Call(BpfHelper.GetSocketCookie);
        _b.Store(BpfSize.Double, Frame, SocketCookie, R0);
    }

    /// <summary>From the real server's address back to the VIP, for this socket.</summary>
    private void RememberVip()
    {
        _b.Load(BpfSize.Half, R1, Frame, RealPort);
        WriteFlowKey(Real, R1, FlowKey.ToVip);
        _b.Store(BpfSize.Half, Frame, Index, R9);
        WriteFlow(Key, Index);
        UpdateFlow();
    }

    /// <summary>
    /// A socket can reach one backend by several addresses, and a reply must appear to come from the one that it used last. Only the
    /// table of flows knows that, so the binding at r8 is suspended until it expires. One write does it, as other threads may be reading.
    /// </summary>
    /// <param name="address">Where the frame has the address that the datagram goes to.</param>
    private void SuspendBindingTo(int address, BpfRegister port)
    {
        // if (binding.real == address && binding.real_port == port) binding.vip_port = 0
        var other = new BpfLabel("bound to another backend");
        JumpUnlessAddress(R8, SocketBinding.RealAt, address, other);
        _b.Load(BpfSize.Half, R1, R8, SocketBinding.RealPortAt);
        _b.JumpIf(BpfCondition.NotEqual, R1, port, other);
        _b.Store(BpfSize.Half, R8, SocketBinding.VipPortAt, 0);
        _b.Mark(other);
    }

    /// <summary>After a datagram to a backend's own address, replies from there are no longer shown as a VIP's.</summary>
    private void ForgetVipOfDestination()
    {
        // if (binding && !binding.connected) { suspend_binding_to(destination); delete flows[socket, destination, ToVip] }
        GetStorage(create: false);
        _b.JumpIf(BpfCondition.Equal, R0, 0, _pass);
        _b.Move(R8, R0);
        _b.Load(BpfSize.Word, R1, R8, SocketBinding.FlagsAt);
        _b.JumpIf(BpfCondition.AnyBit, R1, (int)SocketBinding.Connected, _pass);
        SuspendBindingTo(Key, R9);
        ReadSocketCookie();
        WriteFlowKey(Key, R9, FlowKey.ToVip);
        CallWithKey(BpfHelper.MapDelete, maps.Flows, FlowKeyAt);
    }

    /// <summary>The binding at r8, if it counted, counts no longer.</summary>
    private void ReleaseBinding()
    {
        BpfLabel done = new("released");
        _b.Load(BpfSize.Word, R1, R8, SocketBinding.FlagsAt);
        _b.JumpIf(BpfCondition.Equal, R1, 0, done);
        _b.Store(BpfSize.Word, R8, SocketBinding.FlagsAt, 0);
        _b.Load(BpfSize.Word, R1, R8, SocketBinding.BackendAt);
        _b.Store(BpfSize.Word, Frame, Index, R1);
        Lookup(maps.Backends, Index);
        _b.JumpIf(BpfCondition.Equal, R0, 0, done);
        // The index may have a new owner by now.
        _b.Load(BpfSize.Word, R1, R0, BackendRecord.GenerationAt);
        _b.Load(BpfSize.Word, R2, R8, SocketBinding.GenerationAt);
        _b.JumpIf(BpfCondition.NotEqual, R1, R2, done);
        Lookup(maps.Counters, Index);
        _b.JumpIf(BpfCondition.Equal, R0, 0, done);
        _b.Move(R1, -1);
        _b.AtomicAdd(BpfSize.Double, R0, BackendCounters.LiveAt, R1);
        _b.Mark(done);
    }

    private void FillBinding(int flags)
    {
        _b.Load(BpfSize.Double, R1, Frame, Key);
        _b.Store(BpfSize.Double, R8, SocketBinding.VipAt, R1);
        _b.Load(BpfSize.Double, R1, Frame, Key + 8);
        _b.Store(BpfSize.Double, R8, SocketBinding.VipAt + 8, R1);
        _b.Store(BpfSize.Half, R8, SocketBinding.VipPortAt, R9);
        for (var word = 0; word < 16; word += 4)
        {
            _b.Load(BpfSize.Word, R1, Frame, Real + word);
            _b.Store(BpfSize.Word, R8, SocketBinding.RealAt + word, R1);
        }
        _b.Load(BpfSize.Half, R1, Frame, RealPort);
        _b.Store(BpfSize.Half, R8, SocketBinding.RealPortAt, R1);
        _b.Load(BpfSize.Word, R1, Frame, Backend);
        _b.Store(BpfSize.Word, R8, SocketBinding.BackendAt, R1);
        _b.Load(BpfSize.Word, R1, Frame, Generation);
        _b.Store(BpfSize.Word, R8, SocketBinding.GenerationAt, R1);
        _b.Load(BpfSize.Double, R1, Frame, Now);
        _b.Store(BpfSize.Double, R8, SocketBinding.LastAt, R1);
        _b.Store(BpfSize.Word, R8, SocketBinding.FlagsAt, flags);
    }

    /// <summary>Goes on when the remembered choice is still good, and then makes it the frame's and, unless it is only looked at, dates it
    /// now.</summary>
    /// <param name="portAt">Where the binding has the backend's port, to be checked against the frontend at r8. Null: only looks.</param>
    /// <param name="flagsAt">Where the binding says whether it is a connected socket's, for which there is no idle time.</param>
    private void CheckBinding(BpfRegister binding, int backendAt, int generationAt, int lastAt, BpfLabel invalid, int? portAt,
        int? flagsAt = null)
    {
        var keep = portAt is null;
        var recent = new BpfLabel("recent");
        if (flagsAt is { } flags)
        {
            // What connect(2) bound stays bound: the kernel drops what others answer.
            _b.Load(BpfSize.Word, R1, binding, flags);
            _b.JumpIf(BpfCondition.AnyBit, R1, (int)SocketBinding.Connected, recent);
        }
        _b.Load(BpfSize.Double, R1, Frame, Now);
        _b.Load(BpfSize.Double, R2, binding, lastAt);
        _b.Alu(BpfArithmetic.Subtract, R1, R2);
        _b.MoveLong(R2, IdleNs);
        _b.JumpIf(BpfCondition.SignedGreater, R1, R2, invalid);
        _b.Mark(recent);
        _b.Load(BpfSize.Word, R1, binding, backendAt);
        _b.Store(BpfSize.Word, Frame, keep ? Index : Backend, R1);
        Lookup(maps.Backends, keep ? Index : Backend);
        _b.JumpIf(BpfCondition.Equal, R0, 0, invalid);
        _b.Load(BpfSize.Word, R1, R0, BackendRecord.GenerationAt);
        _b.Load(BpfSize.Word, R2, binding, generationAt);
        _b.JumpIf(BpfCondition.NotEqual, R1, R2, invalid);
        _b.Load(BpfSize.Word, R2, R0, BackendRecord.FlagsAt);
        _b.JumpIf(BpfCondition.AnyBit, R2, (int)(BackendFlags.Removed | BackendFlags.NoDatagrams), invalid);
        if (portAt is not { } port)
            return;
        JumpIfSkipsFamily(invalid);
        _b.Load(BpfSize.Word, R2, R0, BackendRecord.ServiceAt);
        _b.Load(BpfSize.Word, R3, R8, Frontend.ServiceAt);
        _b.JumpIf(BpfCondition.NotEqual, R2, R3, invalid);
        LoadPort(R2, R0);
        _b.Load(BpfSize.Half, R3, binding, port);
        _b.JumpIf(BpfCondition.NotEqual, R2, R3, invalid);
        _b.Store(BpfSize.Word, Frame, Generation, R1);
        _b.Load(BpfSize.Double, R1, Frame, Now);
        _b.Store(BpfSize.Double, binding, lastAt, R1);
    }

    private void WriteFlowKey(int address, BpfRegister port, short direction)
    {
        _b.Store(BpfSize.Half, Frame, FlowKeyAt + FlowKey.PortAt, port);
        _b.Store(BpfSize.Half, Frame, FlowKeyAt + FlowKey.DirectionAt, direction);
        _b.Store(BpfSize.Word, Frame, FlowKeyAt + FlowKey.DirectionAt + 2, 0);
        _b.Load(BpfSize.Double, R1, Frame, SocketCookie);
        _b.Store(BpfSize.Double, Frame, FlowKeyAt + FlowKey.SocketAt, R1);
        for (var word = 0; word < 16; word += 4)
        {
            _b.Load(BpfSize.Word, R1, Frame, address + word);
            _b.Store(BpfSize.Word, Frame, FlowKeyAt + FlowKey.AddressAt + word, R1);
        }
    }

    private void WriteFlow(int address, int port)
    {
        for (var word = 0; word < 16; word += 4)
        {
            _b.Load(BpfSize.Word, R1, Frame, address + word);
            _b.Store(BpfSize.Word, Frame, FlowAt + Flow.AddressAt + word, R1);
        }
        _b.Load(BpfSize.Half, R1, Frame, port);
        _b.Store(BpfSize.Word, Frame, FlowAt + Flow.PortAt, R1);
        _b.Load(BpfSize.Word, R1, Frame, Backend);
        _b.Store(BpfSize.Word, Frame, FlowAt + Flow.BackendAt, R1);
        _b.Load(BpfSize.Word, R1, Frame, Generation);
        _b.Store(BpfSize.Word, Frame, FlowAt + Flow.GenerationAt, R1);
        _b.Store(BpfSize.Word, Frame, FlowAt + Flow.GenerationAt + 4, 0);
        _b.Load(BpfSize.Double, R1, Frame, Now);
        _b.Store(BpfSize.Double, Frame, FlowAt + Flow.LastAt, R1);
    }

    private void UpdateFlow() => Update(maps.Flows, FlowKeyAt, FlowAt);
}
