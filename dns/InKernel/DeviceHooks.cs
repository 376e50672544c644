using Microsoft.Win32.SafeHandles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;

namespace OverlayNet.Dns.InKernel;

/// <summary>Attaches programs with the kind of <see cref="IDeviceHook"/> that this kernel supports.</summary>
internal sealed class DeviceHooks(bool usesTcx)
{
    /// <summary>Of the loopback device in every namespace (net/core/dev.c).</summary>
    private const int LoopbackIndex = 1;

    private const int InvalidArgument = 22;

    /// <summary>Tries the hooks in a temporary namespace.</summary>
    /// <exception cref="KernelException">The kernel supports neither.</exception>
    public static DeviceHooks Probe(BpfProgram program, bool allowsTcx)
    {
        var hooks = new DeviceHooks(allowsTcx);
        try
        {
            NetworkNamespace.RunInNew(() => hooks.Attach(program, LoopbackIndex).Dispose());
            return hooks;
        }
        catch (KernelException e) when (allowsTcx && e.Errno == InvalidArgument)
        {
            return Probe(program, allowsTcx: false);
        }
    }

    /// <summary>Attaches to a device of the calling thread's network namespace.</summary>
    public IDeviceHook Attach(BpfProgram program, int interfaceIndex) => usesTcx
        ? new TcxHook(BpfLink.AttachTcx(program, interfaceIndex, BpfAttachType.TcxIngress))
        : ClsactHook.Attach(program, interfaceIndex);

    /// <summary>Puts a program into an earlier process's TCX link, because a new link waits for an RCU grace period.</summary>
    /// <returns>Null: the descriptor is no TCX link of this device.</returns>
    public IDeviceHook? Reuse(SafeFileHandle inherited, BpfProgram program, int interfaceIndex)
    {
        if (!usesTcx)
            return null;
        var link = BpfLink.Adopt(inherited, program.Name);
        TcxHook? reused = null;
        try
        {
            if (link.Describe().InterfaceIndex != interfaceIndex)
                return null;
            link.Replace(program);
            return reused = new TcxHook(link);
        }
        finally
        {
            if (reused is null)
                link.Dispose();
        }
    }
}
