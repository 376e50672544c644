using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Daemon.Planners;
using OverlayNet.Dns;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.DnsRedirect;

/// <summary>
/// Keeps the redirect installed in this node's containers, and opens their runtimes' resolvers for the DNS server. No namespace is
/// held open between operations.
/// </summary>
internal sealed class ContainerRedirects : IDisposable
{
    private static readonly TimeSpan SettleTimeout = TimeSpan.FromSeconds(4);
    private readonly Func<bool> _hasNodeUpstreams;
    private readonly TimeProvider _time;
    private readonly BackgroundCloser _closer = new();
    private readonly MountWatch _mounts;

    // Held while a container's table is written, by the reconciler or the mount watch.
    private readonly Lock _writing = new();
    private readonly ConcurrentDictionary<string, Redirect> _byPath = new();
    private volatile Dictionary<(string NetworkId, IPAddress Address), Redirect> _byAddress = [];

    /// <param name="hasNodeUpstreams">See <see cref="Sandbox.OpenResolver"/>.</param>
    public ContainerRedirects(Func<bool> hasNodeUpstreams, TimeProvider time)
    {
        (_hasNodeUpstreams, _time) = (hasNodeUpstreams, time);
        // A container's process starts moments after Docker mounts its namespace, and the reconciler may be busy for longer than that.
        _mounts = new MountWatch(InstallPending);
    }

    /// <summary>The attachments of containers that have no redirect yet.</summary>
    public IEnumerable<RedirectLink> Pending =>
        _byPath.Values.Where(redirect => redirect.Installed is null).SelectMany(redirect => redirect.Wanted.Links);

    /// <summary>Removes what the previous daemon process installed in containers that have left their last bridge since.</summary>
    public void RemoveFromUnbridged(IEnumerable<RedirectedContainer> containers)
    {
        foreach (var container in containers)
        {
            try
            {
                using var sandbox = Sandbox.Open(container, netns => new BridgeSandbox(container, netns));
                sandbox?.Remove(new LingeringSocket(_closer));
            }
            catch (KernelException)
            {
                // The container has ended meanwhile.
            }
        }
    }

    /// <summary>Relays for the redirects that the previous daemon process installed, and changes nothing.</summary>
    public void Resume(IReadOnlyList<RedirectedContainer> containers)
    {
        Track(containers);
        foreach (var redirect in _byPath.Values.Where(redirect => redirect.Wanted.Links.Any(link => !link.IsAttaching)))
            redirect.Settled.TrySetResult(true);
    }

    /// <param name="compared">IDs of the networks whose containers are compared with the kernel even if nothing has changed.</param>
    /// <returns>Errors by namespace path.</returns>
    public Dictionary<string, string> Apply(IReadOnlyList<RedirectedContainer> containers, IReadOnlySet<string> compared)
    {
        var errors = new Dictionary<string, string>();
        foreach (var path in _byPath.Keys.Except(containers.Select(container => container.Netns)))
        {
            // A container that stays attached by another path keeps its table.
            var key = NamespaceKey.Of(path);
            Try(path, () => Remove(path, containers.Any(other => NamespaceKey.Of(other.Netns) == key)));
        }
        Track(containers);
        foreach (var (path, redirect) in _byPath)
        {
            if (redirect.Wanted == redirect.Installed && !redirect.Wanted.Links.Any(link => compared.Contains(link.NetworkId)))
                continue;
            Try(path, () => Install(redirect));
            if (errors.ContainsKey(path))
                redirect.Settled.TrySetResult(false);
        }
        return errors;

        void Try(string path, Action action)
        {
            try
            {
                action();
            }
            catch (Exception e) when (e is KernelException or IOException or UnauthorizedAccessException)
            {
                errors[path] = e.Reason();
            }
        }
    }

    /// <summary>
    /// Lets queries be relayed for containers that are not <see cref="Pending"/> any more. Call it once their networks have stopped
    /// catching what Docker forwards: until then, a relayed query would come back.
    /// </summary>
    public void Settle(IReadOnlyCollection<RedirectLink> stillCaught)
    {
        foreach (var redirect in _byPath.Values.Where(redirect => !redirect.Wanted.Links.Any(stillCaught.Contains)))
        {
            if (!redirect.Settled.TrySetResult(true) && !redirect.Settled.Task.Result)
                (redirect.Settled = new TaskCompletionSource<bool>()).SetResult(true);
        }
    }

    /// <inheritdoc cref="OpenClientResolver"/>
    public async Task<ClientResolver?> OpenResolverAsync(string networkId, IPAddress client, SocketType type)
    {
        try
        {
            if (!_byAddress.TryGetValue((networkId, client), out var redirect)
                || !await redirect.Settled.Task.WaitAsync(SettleTimeout, _time))
                return null;
            // Docker reports a container's --dns just after its process has started.
            if (_hasNodeUpstreams() || redirect.Wanted.IsInternal)
                await redirect.Inspection.WaitAsync();
            using var sandbox = Sandbox.Open(redirect.Wanted);
            return sandbox?.OpenResolver(type, _hasNodeUpstreams());
        }
        catch (Exception e) when (e is TimeoutException or KernelException or SocketException)
        {
            return null;
        }
    }

    public void Dispose()
    {
        _mounts.Dispose();
        _closer.Dispose();
    }

    private void Track(IReadOnlyList<RedirectedContainer> containers)
    {
        var byAddress = new Dictionary<(string, IPAddress), Redirect>();
        foreach (var container in containers)
        {
            var redirect = _byPath.GetOrAdd(container.Netns, _ => new Redirect { Wanted = container, Inspection = new(_time) });
            redirect.Wanted = container;
            if (container.HasOwnUpstreams is not null || !container.IsAttachedByDocker)
                redirect.Inspection.Complete();
            foreach (var link in container.Links)
                byAddress[(link.NetworkId, link.Address)] = redirect;
        }
        _byAddress = byAddress;
    }

    private void InstallPending()
    {
        foreach (var redirect in _byPath.Values.Where(one => one.Installed is null && one.Wanted.Links.All(link => link.IsAttaching)))
        {
            try
            {
                Install(redirect);
            }
            catch (Exception e) when (e is KernelException or IOException or UnauthorizedAccessException)
            {
                // The mount wakes the reconciler too, which tries again and reports the error.
            }
        }
    }

    private void Install(Redirect redirect)
    {
        lock (_writing)
        {
            var wanted = redirect.Wanted;
            using var sandbox = _byPath.ContainsKey(wanted.Netns) ? Sandbox.Open(wanted) : null;
            if (sandbox is null)
                return;
            var changed = sandbox.Install(new LingeringSocket(_closer)) || wanted != redirect.Installed;
            redirect.Installed = wanted;
            if (changed)
                sandbox.ForgetBypassingFlows();
        }
    }

    private void Remove(string path, bool keepTable)
    {
        lock (_writing)
        {
            if (!_byPath.TryRemove(path, out var redirect) || keepTable)
                return;
            using var sandbox = Sandbox.Open(redirect.Wanted);
            sandbox?.Remove(new LingeringSocket(_closer));
        }
    }

    private sealed class Redirect
    {
        public required RedirectedContainer Wanted { get; set; }

        /// <summary>What this daemon process last wrote or verified.</summary>
        public RedirectedContainer? Installed { get; set; }

        /// <summary>Whether queries may be relayed; not known while the redirect is being installed.</summary>
        public TaskCompletionSource<bool> Settled { get; set; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public required Inspection Inspection { get; init; }
    }
}
