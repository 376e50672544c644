using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Selections;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Capture.Live;

/// <summary>The open taps of a capture. It opens and closes them as namespaces come and go, and keeps their filters current.</summary>
internal sealed class LiveTaps(KernelFilters filters, int snapLength) : IDisposable
{
    // The kernel compares each packet's link with all of them.
    private const int MaxFilteredLinks = 250;
    private readonly Dictionary<TapKind, Tap> _taps = [];
    private readonly Dictionary<TapKind, (CaptureScope Scope, ClassicFilter Program)> _programs = [];

    public IReadOnlyCollection<Tap> Open => _taps.Values;

    /// <summary>A namespace is wanted but does not exist yet.</summary>
    public bool IsWaiting { get; private set; }

    /// <summary>The host's addresses, as last read.</summary>
    public IReadOnlyList<LinkAddress> HostAddresses { get; private set; } = [];

    public HashSet<IPAddress> LocalAddresses { get; private set; } = [];

    /// <param name="closing">Gets a tap whose namespace has gone or is not wanted any more, before it is closed.</param>
    /// <returns>Whether a tap has been opened.</returns>
    /// <exception cref="CommandFailure">No permission.</exception>
    public bool Reconcile(IEnumerable<(TapKind Kind, string? Netns)> wanted, CaptureScope scope, Action<Tap> closing)
    {
        var names = wanted.ToDictionary();
        var hasOpened = IsWaiting = false;
        foreach (var kind in Enum.GetValues<TapKind>())
        {
            using var netns = names.TryGetValue(kind, out var name) ? TryOpen(name) : null;
            // A tap keeps a removed namespace alive, and with it the VXLAN device that its successor needs.
            if (_taps.TryGetValue(kind, out var old) && old.Identity != netns?.Identity)
            {
                closing(old);
                old.Dispose();
                _taps.Remove(kind);
            }
            IsWaiting |= netns is null && names.ContainsKey(kind);
            if (netns is not null && !_taps.ContainsKey(kind))
                (_taps[kind], hasOpened) = (OpenTap(kind, netns, name, scope), true);
        }
        return hasOpened;
    }

    public void ReadLinks(long nowNs)
    {
        foreach (var tap in _taps.Values)
            tap.ReadLinks(nowNs);
        HostAddresses = _taps.GetValueOrDefault(TapKind.Host)?.ReadAddresses() ?? [];
        LocalAddresses = [.. HostAddresses.Select(address => address.Address)];
    }

    /// <param name="isUnwanted">A link that is not captured and is not expected to be.</param>
    public void SetFilter(Tap tap, CaptureScope scope, Func<TapLink, bool> isUnwanted)
    {
        var unwanted = tap.Present.Where(isUnwanted).Take(MaxFilteredLinks).ToHashSet();
        foreach (var link in tap.Links.Values)
            link.IsFilteredOut = unwanted.Contains(link);
        var onWantedLink = ClassicFilter.IsOnLink(unwanted.Select(link => link.Link.Index).Order()).Not();
        // The test that rejects most packets comes first.
        tap.SetFilter(tap.Kind == TapKind.Host ? ProgramOf(tap.Kind, scope).And(onWantedLink)
            : onWantedLink.And(ProgramOf(tap.Kind, scope)));
    }

    public void Dispose()
    {
        foreach (var tap in _taps.Values)
            tap.Dispose();
        _taps.Clear();
    }

    private static NetworkNamespace? TryOpen(string? name)
    {
        try
        {
            return name is null ? NetworkNamespace.OpenHost() : NamedNamespaces.OpenPinned(name);
        }
        catch (KernelException e) when (Environment.IsPrivilegedProcess && name is not null && e.Errno is not (1 or 13))
        {
            return null;
        }
        catch (KernelException e)
        {
            throw Tap.Failure(name ?? "this host", e.Message);
        }
    }

    private Tap OpenTap(TapKind kind, NetworkNamespace netns, string? name, CaptureScope scope)
    {
        try
        {
            return new Tap(kind, netns, ProgramOf(kind, scope), snapLength);
        }
        catch (KernelException e)
        {
            throw Tap.Failure(name ?? "this host", e.Message);
        }
    }

    private ClassicFilter ProgramOf(TapKind kind, CaptureScope scope)
    {
        if (!_programs.TryGetValue(kind, out var known) || !ReferenceEquals(known.Scope, scope))
            _programs[kind] = known = (scope, kind switch
            {
                TapKind.Network => filters.OfNetwork(scope),
                TapKind.WireGuard => filters.OfWireGuard(scope),
                _ => filters.OfHost(scope),
            });
        return known.Program;
    }
}
