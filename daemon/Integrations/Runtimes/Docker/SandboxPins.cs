using System.Security.Cryptography;
using System.Text;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// Gives each Docker container's network namespace a path that the daemon and the command line can open. That is Docker's own, its
/// <c>SandboxKey</c>, unless dockerd's mounts do not reach the host, as in a snap. Then the namespace is pinned in <c>/run/netns</c>.
/// </summary>
/// <param name="pluginSocket">Tells the pins of several daemons on one machine apart.</param>
internal sealed class SandboxPins(string pluginSocket)
{
    private readonly string _prefix = $"on-docker-{Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(pluginSocket)))[..6]}-";
    private readonly Lock _gate = new();

    /// <summary>The namespace's pin if it has one, and otherwise <paramref name="sandboxKey"/>.</summary>
    public string PathOf(string sandboxKey) =>
        NamedNamespaces.PathOf(NameOf(sandboxKey)) is var pin && NetworkNamespace.Exists(pin) ? pin : sandboxKey;

    /// <summary>While a container joins a network. Before Docker 28, a starting container has no namespace yet.</summary>
    /// <param name="dockerd">The process that called the plugin.</param>
    /// <returns>See <see cref="PathOf"/>.</returns>
    public string Expose(string sandboxKey, int dockerd) => Expose(sandboxKey, $"/proc/{dockerd}/root{sandboxKey}", () => true);

    /// <summary>After the inspection of a running container.</summary>
    /// <returns>See <see cref="PathOf"/>.</returns>
    public string Expose(DockerContainer container) =>
        // The pid may be another process's by now. Docker names a container's cgroup after its id.
        Expose(container.NetworkSettings!.SandboxKey, ProcessTable.NetnsPath(container.State!.Pid),
            () => ProcessTable.Read(container.State.Pid, "cgroup")?.Contains(container.Id, StringComparison.Ordinal) == true);

    /// <summary>Removes the pins that are not among these paths.</summary>
    public void Keep(IEnumerable<string> paths)
    {
        lock (_gate)
        {
            var pins = NamedNamespaces.List().Where(name => name.StartsWith(_prefix, StringComparison.Ordinal));
            foreach (var name in pins.ExceptBy(paths, NamedNamespaces.PathOf))
                NamedNamespaces.Delete(name);
        }
    }

    private string NameOf(string sandboxKey) => _prefix + Path.GetFileName(sandboxKey);

    private string Expose(string sandboxKey, string source, Func<bool> isTheContainers)
    {
        try
        {
            lock (_gate)
            {
                if (!NetworkNamespace.Exists(PathOf(sandboxKey)))
                {
                    using var netns = NetworkNamespace.Open(source);
                    // An ordinary dockerd may have mounted it meanwhile.
                    if (isTheContainers() && !NetworkNamespace.Exists(sandboxKey))
                        NamedNamespaces.Pin(NameOf(sandboxKey), netns);
                }
            }
        }
        catch (Exception e) when (e is KernelException or UnauthorizedAccessException)
        {
            // It does not exist yet, or has ended. DockerEndpointRepair reports a running container whose namespace stays hidden.
        }
        return PathOf(sandboxKey);
    }
}
