using OverlayNet.Kernel.Bpf;

namespace OverlayNet.Dns.InKernel;

/// <summary>The hook of Linux 6.6 and newer: a TCX link, which this object owns.</summary>
internal sealed class TcxHook(BpfLink link) : IDeviceHook
{
    public int Fd => link.Fd;

    public bool IsAttached => link.Describe().InterfaceIndex != 0;

    public void Detach() => link.Detach();

    public void Dispose() => link.Dispose();
}
