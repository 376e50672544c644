using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Dns.InKernel;

/// <summary>
/// The hook of kernels without TCX. A tc filter outlives every process, and would give stale answers after a downgrade or with the feature
/// turned off. So the filter only jumps through a program array, which the kernel empties when its last descriptor is closed.
/// </summary>
/// <remarks>
/// <code>
/// if slot[0] holds a program: continue in it
/// pass
/// </code>
/// </remarks>
internal sealed class ClsactHook(BpfMap slot, uint filterProgramId) : IDeviceHook
{
    private const uint OnlySlot = 0;
    private const int NotFound = 2, MaxStackBytes = 512;

    public int Fd => slot.Fd;

    /// <summary>Only the filter holds its program, so the kernel unloads that shortly after the filter is deleted.</summary>
    public bool IsAttached
    {
        get
        {
            try
            {
                BpfProgram.Open(filterProgramId).Dispose();
                return true;
            }
            catch (KernelException e) when (e.Errno == NotFound)
            {
                return false;
            }
        }
    }

    /// <summary>Attaches to a device of the calling thread's network namespace, and replaces an earlier process's filter there.</summary>
    /// <exception cref="KernelException">The kernel refused.</exception>
    public static ClsactHook Attach(BpfProgram program, int interfaceIndex)
    {
        var slot = BpfMap.Create(new BpfMapShape(BpfMapType.ProgramArray, "on.dns.slot", sizeof(uint), sizeof(int), 1));
        try
        {
            slot.Set(OnlySlot, program.Fd);
            using var jump = BpfProgram.Load(BpfProgramType.SchedulerClassifier, "on.dns.jump", JumpTo(slot), BpfAttachType.TcxIngress);
            using var socket = NetlinkSocket.Open(NetlinkProtocol.Route);
            // It need not run first: the daemon answers what another filter lets past it.
            _ = new ClsactFilters(socket, "overlaynet-dns-").Attach("answers", interfaceIndex, egress: false, jump);
            return new ClsactHook(slot, jump.Id);
        }
        catch
        {
            slot.Dispose();
            throw;
        }
    }

    public void Detach() => slot.Remove(OnlySlot);

    public void Dispose() => slot.Dispose();

    private static BpfInstruction[] JumpTo(BpfMap slot)
    {
        var code = new BpfAssembler();
        // Without a JIT, the next program runs on this one's stack, which Linux 7.2 makes only as large as this one needs.
        code.Store(BpfSize.Double, BpfRegister.Frame, -MaxStackBytes, 0);
        code.LoadMap(BpfRegister.R2, slot.Fd);
        code.Move(BpfRegister.R3, (int)OnlySlot);
        code.Call(BpfHelper.TailCall);
        code.Move(BpfRegister.R0, BpfVerdict.Next);
        code.Exit();
        return code.Assemble();
    }
}
