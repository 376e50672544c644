using System.Runtime.CompilerServices;
using System.Text;
using OverlayNet.Kernel.Bpf;

namespace OverlayNet.Kernel.Tracing;

/// <summary>A packet that the kernel freed without delivering it.</summary>
/// <param name="Pattern">Index of the pattern that it matched.</param>
/// <param name="Reason">A member of <c>enum skb_drop_reason</c>, without its prefix.</param>
/// <param name="Netns">Inode of the network namespace.</param>
public sealed record DroppedPacket(int Pattern, string Reason, ulong Netns, string Device);

/// <summary>Records why the kernel drops selected packets, in all network namespaces. It ends with the process at the latest.</summary>
public sealed class DropMonitor : IDisposable
{
    private const int MaxDrops = 1024;
    private static readonly Lazy<KernelTypes> Types = new(() => new KernelTypes(File.ReadAllBytes(KernelTypes.RunningKernel)));
    private readonly Dictionary<int, string> _reasons = Types.Value.NamesOf("skb_drop_reason");
    private readonly BpfMap _drops;
    private readonly BpfLink _link;

    /// <exception cref="IOException">The kernel has no type information, or refuses tracing programs.</exception>
    /// <exception cref="InvalidDataException">Its types are not the expected ones.</exception>
    public DropMonitor(IReadOnlyList<PacketPattern> patterns)
    {
        if (_reasons.Count == 0)
            throw new InvalidDataException("drop reasons need Linux 5.17");
        _drops = BpfMap.Create(new BpfMapShape(BpfMapType.Hash, "on_drops", sizeof(ulong), Unsafe.SizeOf<DropProgram.Entry>(), MaxDrops));
        try
        {
            // Only programs with a GPL-compatible licence may read kernel memory (docs/develop/decisions/probes.md).
            using var program = BpfProgram.Load(BpfProgramType.RawTracepoint, "on_drops",
                DropProgram.Build(Types.Value, patterns, _drops.Fd), license: "Dual BSD/GPL");
            _link = BpfLink.AttachRawTracepoint(program, "kfree_skb");
        }
        catch
        {
            _drops.Dispose();
            throw;
        }
    }

    /// <summary>The drops so far, oldest first.</summary>
    public List<DroppedPacket> Read() =>
        [.. _drops.Entries<ulong, DropProgram.Entry>().OrderBy(entry => entry.Key).Select(entry => Describe(entry.Value))];

    public void Dispose()
    {
        _link.Dispose();
        _drops.Dispose();
    }

    private DroppedPacket Describe(DropProgram.Entry entry)
    {
        var device = entry.Device;
        var reason = _reasons.GetValueOrDefault(entry.Reason, "NOT_SPECIFIED").Replace("SKB_DROP_REASON_", "", StringComparison.Ordinal);
        return new DroppedPacket(entry.Pattern, reason, entry.Netns, Encoding.UTF8.GetString(device).Split('\0')[0]);
    }
}
