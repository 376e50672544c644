using System.Runtime.InteropServices;

namespace OverlayNet.Kernel;

/// <summary>How the kernel shares processors between this thread and others.</summary>
public static class Scheduling
{
    private const int SetAttributesX64 = 314, SetAttributesArm64 = 274;
    private const ulong ResetOnFork = 1, ShortestSliceNs = 100_000;

    /// <summary>
    /// Lets the calling thread run soon after it wakes: nice -10, and the shortest time slice, which puts it first from Linux 6.12 on.
    /// Threads and programs that it starts get neither.
    /// </summary>
    /// <remarks>
    /// Never a real-time policy. The .NET runtime waits for other threads by spinning on sched_yield(2), for example when it starts one
    /// or collects garbage. A real-time thread does not yield to them, and so blocks its processor for a second each time.
    /// </remarks>
    /// <returns>False when the kernel refused (no CAP_SYS_NICE).</returns>
    public static unsafe bool TryRaisePriority()
    {
        var wanted = new Attributes { Size = (uint)sizeof(Attributes), Flags = ResetOnFork, Nice = -10, Runtime = ShortestSliceNs };
        return RuntimeInformation.ProcessArchitecture switch
        {
            Architecture.X64 => Libc.SystemCall(SetAttributesX64, 0, (nint)(&wanted), 0) == 0,
            Architecture.Arm64 => Libc.SystemCall(SetAttributesArm64, 0, (nint)(&wanted), 0) == 0,
            _ => false,
        };
    }

    // struct sched_attr of sched_setattr(2).
    [StructLayout(LayoutKind.Sequential)]
    private struct Attributes
    {
        public uint Size, Policy;
        public ulong Flags;
        public int Nice;
        public uint Priority;
        public ulong Runtime, Deadline, Period;
    }
}
