using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Discovery;

/// <summary>
/// Knows where the managers are: from the registry, from the <see cref="AddressBook"/>, and, while none of those answers, from other
/// nodes and the setting <c>managers</c>. A manager also looks for other managers that have gone on without it.
/// </summary>
internal sealed class ManagerDirectory(DaemonOptions options, IdentityHolder identity, INodeTransport transport, Func<Snapshot> known,
    TimeProvider time)
{
    private const int MaxProbedNodes = 8, MaxLeads = 32;
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1), ProbePeriod = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ResolveTimeout = TimeSpan.FromSeconds(3);

    private readonly Lock _saving = new();
    private volatile AddressBook? _book = AddressBook.Load(options.State);
    private volatile IReadOnlyList<ProbedNode> _probed = [];
    private volatile IReadOnlyList<Uri> _leads = [];
    private volatile Uri? _caller;
    private object? _savedNodes;

    /// <summary>The results of the last round of probes.</summary>
    public IReadOnlyList<ProbedNode> Probed => _probed;

    public IEnumerable<ManagersView> Views => ProbedNode.ViewsOf(_probed);

    public RecentProbes Recent { get; } = new(time);

    private Uri Own => new HostPort(identity.Current.Membership.Address.ToString(), options.ApiPort).ToUri();

    /// <summary>What the other managers say right now.</summary>
    public async Task<ProbedNode[]> AskManagersAsync(CancellationToken cancel)
    {
        using var probe = new NodeProbe(identity, transport, time);
        return await Task.WhenAll(Managers().Except([Own]).Select(address => probe.AskAsync(address, cancel)));
    }

    /// <summary>The managers to send requests to.</summary>
    public IReadOnlyList<Uri> Managers()
    {
        var registry = known();
        var serving = _probed.Where(node => node.View is { Serving: true }).ToList();
        if (serving.FindAll(node => node.View!.Position.Incarnation > registry.Incarnation) is [_, ..] newer && registry.Incarnation > 0)
            return newer.ConvertAll(node => node.Address);
        var stored = _book?.Managers ?? (registry.Nodes.IsEmpty ? identity.Current.Membership.Managers : []);
        var all = AddressesOf(registry.Managers).Union(AddressBook.Uris(stored)).Union(serving.Select(node => node.Address));
        // A promoted node is listed before it serves, and learns of its promotion only from another manager. A manager may be missing
        // from its own copy, or have moved, and be the only one.
        return [.. identity.Current.Membership.Role == NodeRole.Worker ? all.Except([Own]) : all.Union([Own])];
    }

    /// <summary>Takes the managers that a <c>join</c> has named.</summary>
    public void PointTo(IReadOnlyList<string> managers)
    {
        _probed = [];
        Recent.Clear();
        // The node keeps its old copy until those managers have its report, and that copy must not replace them.
        _savedNodes = known().Nodes;
        Save((_book ?? new AddressBook()) with { Managers = managers });
    }

    /// <summary>A manager that this node's registry may not know has called from this address.</summary>
    public void NoteCaller(IPAddress address) => _caller = new HostPort(address.ToString(), options.ApiPort).ToUri();

    /// <param name="isConnected">Whether the node follows a manager that has a majority.</param>
    /// <param name="mustProbe">On a manager, whether to ask a node even then.</param>
    public Loop Watch(NodeProbe probe, Func<bool> isConnected, Func<Node, bool> mustProbe)
    {
        var probedAt = time.GetTimestamp();
        return Loop.Every("finding managers", Period, async stop =>
        {
            var connected = isConnected();
            if (connected)
                KeepBookCurrent();
            if (connected && identity.Current.Membership.Role != NodeRole.Manager)
            {
                (_probed, _leads) = ([], []);
                Recent.Clear();
            }
            else if (time.GetElapsedTime(probedAt) >= ProbePeriod)
            {
                await ProbeAsync(probe, await TargetsAsync(connected, mustProbe, stop), stop);
                probedAt = time.GetTimestamp();
            }
        });
    }

    private static IEnumerable<Uri> AddressesOf(IEnumerable<Node> nodes) => nodes.Select(node => HostPort.Of(node).ToUri());

    private async Task<IEnumerable<Uri>> TargetsAsync(bool connected, Func<Node, bool> mustProbe, CancellationToken stop)
    {
        var nodes = AddressesOf(known().Nodes.Values.Where(node => !connected || mustProbe(node)).Shuffle().Take(MaxProbedNodes));
        var targets = Managers().Concat(AddressesOf(known().Managers)).Concat(_leads).Concat(nodes);
        return connected ? targets : targets.Concat(AddressBook.Uris(_book?.Nodes.Shuffle().Take(MaxProbedNodes)))
            .Concat((await Task.WhenAll(options.Managers.Select(host => ResolveAsync(host, stop)))).SelectMany(found => found));
    }

    private async Task ProbeAsync(NodeProbe probe, IEnumerable<Uri> targets, CancellationToken stop)
    {
        var found = (await Task.WhenAll(targets.Except([Own]).Select(address => probe.AskAsync(address, stop)))).ToList();
        // A backup that someone restored on a test host also calls, but this node has never been a part of that generation.
        if (Interlocked.Exchange(ref _caller, null) is { } caller
            && await probe.AskAsync(caller, stop) is { View.StoreToken: not null } node
            && identity.Current.Membership.Address.Equals(node.View.AskerAddress))
            found.Add(node);
        _probed = found;
        Recent.Update(found);
        _leads = [.. Views.SelectMany(view => AddressBook.Uris(view.Managers)).Distinct().Take(MaxLeads)];
    }

    private async Task<IEnumerable<Uri>> ResolveAsync(HostPort host, CancellationToken stop)
    {
        try
        {
            var addresses = await System.Net.Dns.GetHostAddressesAsync(host.Host, stop).WaitAsync(ResolveTimeout, time, stop);
            return addresses.Select(address => new HostPort(address.ToString(), host.Port).ToUri());
        }
        catch (Exception e) when (e is SocketException or TimeoutException or ArgumentException)
        {
            return [];
        }
    }

    private void KeepBookCurrent()
    {
        var registry = known();
        if (registry.Nodes.IsEmpty || ReferenceEquals(registry.Nodes, _savedNodes))
            return;
        try
        {
            if (AddressBook.Of(registry) is var book && _book?.HasSameEntries(book) != true)
                Save(book);
            _savedNodes = registry.Nodes;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Tried again in a second; status reports the disk.
        }
    }

    private void Save(AddressBook book)
    {
        lock (_saving)
        {
            book.Save(options.State);
            _book = book;
        }
    }
}
