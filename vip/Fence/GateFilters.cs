using OverlayNet.Kernel.Bpf;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Fence;

/// <summary>
/// One reading of the gates' tc filters, for one repair of all gates. A hook takes 64 TCX programs and the other gates are filters, so
/// a reading for each gate would take quadratic time.
/// </summary>
public sealed class GateFilters(NetlinkSocket socket)
{
    internal const string Prefix = "overlaynet-vip-";
    private readonly Dictionary<(int Link, bool Egress), HashSet<uint>> _leading = [];

    /// <summary>Whether a gate's program runs at a hook before all filters of other programs.</summary>
    /// <exception cref="NetlinkException">The kernel refused.</exception>
    internal bool RunsFirst(int link, bool egress, BpfProgram program)
    {
        if (!_leading.TryGetValue((link, egress), out var programs))
        {
            _leading[(link, egress)] = programs =
            [
                .. new RouteTrafficControl(socket).Filters(link, egress).Where(filter => filter.Handle != 0)
                    .TakeWhile(filter => filter.Name?.StartsWith(Prefix, StringComparison.Ordinal) == true)
                    .Select(filter => filter.ProgramId),
            ];
        }
        return programs.Contains(program.Id);
    }
}
