using OverlayNet.Kernel.Bpf;
using static OverlayNet.Kernel.Bpf.BpfRegister;

namespace OverlayNet.Vip.Balancers.Ebpf;

/// <content>Beginning and end, look-ups, and the address in the context.</content>
internal sealed partial class SocketProgram
{
    private void Begin() => _b.Move(R6, R1);

    private BpfInstruction[] End()
    {
        _b.Mark(_pass);
        _b.Move(R0, 1);
        _b.Exit();
        // Only programs that choose a real server can refuse; the verifier does not take unreachable code.
        if (_canRefuse)
        {
            _b.Mark(_refuse);
            _b.Load(BpfSize.Word, R1, R8, Frontend.ServiceAt);
            _b.Store(BpfSize.Word, Frame, Index, R1);
            Lookup(maps.Services, Index);
            var uncounted = new BpfLabel("uncounted");
            _b.JumpIf(BpfCondition.Equal, R0, 0, uncounted);
            _b.Move(R1, 1);
            _b.AtomicAdd(BpfSize.Double, R0, ServiceRecord.RefusedAt, R1);
            _b.Mark(uncounted);
            _b.Move(R1, ConnectionRefused);
            _b.Call(BpfHelper.SetReturnValue);
            _b.Move(R0, 0);
            _b.Exit();
        }
        return _b.Assemble();
    }

    private void Lookup(int map, int key) => CallWithKey(BpfHelper.MapLookup, map, key);

    private void CallWithKey(BpfHelper helper, int map, int key)
    {
        _b.LoadMap(R1, map);
        _b.Move(R2, Frame);
        _b.Alu(BpfArithmetic.Add, R2, key);
        _b.Call(helper);
    }

    private void Update(int map, int key, int value)
    {
        _b.LoadMap(R1, map);
        _b.Move(R2, Frame);
        _b.Alu(BpfArithmetic.Add, R2, key);
        _b.Move(R3, Frame);
        _b.Alu(BpfArithmetic.Add, R3, value);
        _b.Move(R4, 0);
        _b.Call(BpfHelper.MapUpdate);
    }

    /// <summary>r0 = what is remembered with the socket, or null.</summary>
    private void GetStorage(bool create)
    {
        _b.Load(BpfSize.Double, R2, R6, SocketPointer);
        _b.LoadMap(R1, maps.Sockets);
        _b.Move(R3, 0);
        _b.Move(R4, create ? CreateStorage : 0);
        _b.Call(BpfHelper.SocketStorageGet);
    }

    private void ReadClock()
    {
        _b.Call(BpfHelper.KtimeGetCoarseNs);
        _b.Store(BpfSize.Double, Frame, Now, R0);
    }

    /// <summary>r7 = the networks of the socket's network namespace.</summary>
    private void FindNetns(BpfLabel none)
    {
        _b.Move(R1, R6);
        _b.Call(BpfHelper.GetNetnsCookie);
        _b.Store(BpfSize.Double, Frame, Netns, R0);
        Lookup(maps.Netns, Netns);
        _b.JumpIf(BpfCondition.Equal, R0, 0, none);
        _b.Move(R7, R0);
    }

    /// <summary>The context's address and port into the frontend key and r9.</summary>
    private void ReadDestination()
    {
        if (six)
        {
            for (var word = 0; word < 16; word += 4)
            {
                _b.Load(BpfSize.Word, R1, R6, UserAddress6 + word);
                _b.Store(BpfSize.Word, Frame, Key + word, R1);
            }
        }
        else
        {
            _b.Store(BpfSize.Double, Frame, Key, 0);
            _b.Store(BpfSize.Word, Frame, Key + 8, unchecked((int)0xffff0000)); // ::ffff: in memory order
            _b.Load(BpfSize.Word, R1, R6, UserAddress4);
            _b.Store(BpfSize.Word, Frame, Key + 12, R1);
        }
        _b.Load(BpfSize.Word, R9, R6, UserPort);
    }

    /// <summary>The frame's real (or virtual) address into the context.</summary>
    private void WriteDestination()
    {
        for (var word = six ? 0 : 12; word < 16; word += 4)
        {
            _b.Load(BpfSize.Word, R1, Frame, Real + word);
            _b.Store(BpfSize.Word, R6, six ? UserAddress6 + word : UserAddress4, R1);
        }
        _b.Load(BpfSize.Half, R1, Frame, RealPort);
        _b.Store(BpfSize.Word, R6, UserPort, R1);
    }

    /// <summary>When the context's address is the real server of the binding at r7: writes the VIP there and ends.</summary>
    private void ShowVipIfReal(BpfLabel other)
    {
        JumpUnlessAddress(R7, SocketBinding.RealAt, Key, other);
        _b.Load(BpfSize.Half, R1, R7, SocketBinding.RealPortAt);
        _b.JumpIf(BpfCondition.NotEqual, R1, R9, other);
        CopyAddress(R7, SocketBinding.VipAt);
        _b.Load(BpfSize.Half, R1, R7, SocketBinding.VipPortAt);
        // See SuspendBindingTo.
        _b.JumpIf(BpfCondition.Equal, R1, 0, other);
        _b.Store(BpfSize.Half, Frame, RealPort, R1);
        WriteDestination();
        _b.Jump(_pass);
    }

    private void JumpUnlessAddress(BpfRegister left, int leftAt, int frameAt, BpfLabel different)
    {
        for (var word = 0; word < 16; word += 4)
        {
            _b.Load(BpfSize.Word, R1, left, leftAt + word);
            _b.Load(BpfSize.Word, R2, Frame, frameAt + word);
            _b.JumpIf(BpfCondition.NotEqual, R1, R2, different);
        }
    }

    /// <summary>An address into the frame's real one, by words: it is written and read in those.</summary>
    private void CopyAddress(BpfRegister from, int at)
    {
        for (var word = 0; word < 16; word += 4)
        {
            _b.Load(BpfSize.Word, R1, from, at + word);
            _b.Store(BpfSize.Word, Frame, Real + word, R1);
        }
    }
}
