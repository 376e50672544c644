using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Fence;

/// <summary>
/// The gate of a fenced VIP: a <see cref="BpfGate"/> on every link, and an <see cref="NftGate"/> only for as long as that cannot be
/// attached (docs/develop/decisions/fence.md). <see cref="Repair"/> may run on another thread than the other methods.
/// </summary>
public sealed class KernelGate : IFenceGate
{
    /// <summary>What <see cref="Fallback"/> begins with.</summary>
    public const string FallbackPrefix = "no BPF fencing filter";

    private readonly GateDispatcher _dispatcher;
    private readonly BpfGate? _bpf;
    private readonly string? _noBpf;
    private readonly Lock _lock = new();
    private FenceGateConfig _config;
    private TimeSpan _deadline;
    private volatile NftGate? _nft;

    /// <summary>Builds the gate, shut, in the calling thread's network namespace, in place of what an earlier process left.</summary>
    /// <param name="dispatcher">Shared by the node's gates.</param>
    /// <param name="deadline">Builds it open until then instead.</param>
    /// <exception cref="KernelException">The kernel refused both gates.</exception>
    public KernelGate(FenceGateConfig config, GateDispatcher dispatcher, TimeSpan deadline = default)
    {
        (_config, _dispatcher, _deadline) = (config, dispatcher, deadline);
        try
        {
            _bpf = new BpfGate(config, dispatcher.Tcx, deadline);
            dispatcher.Add(config, _bpf);
        }
        catch (Exception e) when (e is KernelException or IOException or UnauthorizedAccessException)
        {
            _noBpf = e.Message;
        }
        try
        {
            if (Gap is null)
                NftGate.Remove(config.Name);
            else
                _nft = new NftGate(config, deadline);
            // Nobody would open what an earlier process has pinned.
            if (_bpf is null)
                BpfFileSystem.RemoveDirectory($"{BpfGate.PinRoot}/{config.Name}");
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public string Name => string.Join(" + ", new[] { _nft?.Name, _bpf?.Name }.OfType<string>());

    /// <summary>Why nftables is part of the gate, and what that means, for an operator; null: it is not.</summary>
    public string? Fallback => Gap is { } gap
        ? $"{FallbackPrefix} ({gap}): this floating VIP uses nftables rules instead to block its traffic when its lease expires. "
            + "A firewall reload can interrupt the traffic, or remove this protection while the daemon is frozen. "
            + "Lease expiry also depends on the system clock"
        : null;

    private string? Gap => _noBpf ?? _bpf?.Gap ?? _dispatcher.Gap;

    public void SetDeadline(TimeSpan bootTime)
    {
        lock (_lock)
        {
            _nft?.SetDeadline(bootTime);
            _bpf?.SetDeadline(bootTime);
            _deadline = bootTime;
        }
    }

    public void Keep(FenceGateConfig config)
    {
        lock (_lock)
        {
            _nft?.Keep(config);
            _bpf?.Keep(config);
            _dispatcher.Keep(config);
            _config = config;
        }
    }

    /// <summary>
    /// The gates' tc filters, for one <see cref="Repair"/> of all gates. A hook takes 64 TCX programs and the other gates are filters, so
    /// listing them for each gate would take quadratic time.
    /// </summary>
    public static ClsactFilters Filters(NetlinkSocket socket) => new(socket, "overlaynet-vip-");

    /// <summary>Restores what somebody removed or replaced. Call it after <see cref="GateDispatcher.Reattach"/>.</summary>
    /// <exception cref="KernelException">The gate is incomplete and stays so: the VIP must not be held.</exception>
    public void Repair(IReadOnlyList<Link> links, ClsactFilters filters)
    {
        // Outside the lock: attaching can take long, and must not delay a renewal.
        _bpf?.Reattach(links, filters);
        lock (_lock)
        {
            if (Gap is not null)
            {
                _nft?.Repair();
                _nft ??= new NftGate(_config, _deadline);
            }
            else if (_nft is { } unneeded)
            {
                unneeded.Remove();
                _nft = null;
                unneeded.Dispose();
            }
        }
    }

    public void Remove()
    {
        _nft?.Remove();
        _bpf?.Remove();
        _dispatcher.Prune();
    }

    /// <summary>Takes away the gate that an earlier process left in the calling thread's network namespace; none is fine.</summary>
    public static void Remove(string name, GateDispatcher dispatcher)
    {
        NftGate.Remove(name);
        BpfGate.Remove(name);
        dispatcher.Prune();
    }

    public void Dispose()
    {
        _nft?.Dispose();
        _bpf?.Dispose();
    }
}
