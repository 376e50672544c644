using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Runtimes.Podman;

/// <summary>Tells a pod's init containers from its others. podman says which they are only in the pod's Kubernetes manifest.</summary>
internal sealed partial class InitContainers(DockerApi api)
{
    private const int MaxKnown = 4096;
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    // A cache, by container id.
    private readonly ConcurrentDictionary<string, bool> _isInit = new();

    /// <returns>The members that are no init containers; none while podman is busy starting the pod.</returns>
    public async Task<List<DockerContainer>> ExcludeAsync(string pod, List<DockerContainer> members, CancellationToken cancellation)
    {
        // An init container never runs together with the others.
        if (members.TrueForAll(member => member.State?.Running == true))
            return members;
        if (_isInit.Count >= MaxKnown)
            _isInit.Clear();
        if (!members.TrueForAll(member => _isInit.ContainsKey(member.Id)))
        {
            using var timeout = cancellation.WithTimeout(Timeout);
            try
            {
                var manifest = await api.PodManifestAsync(pod, timeout.Token);
                foreach (var member in members)
                    _isInit[member.Id] = IsListed(member.Name, manifest);
            }
            catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
            {
                return [];
            }
            catch (DockerException e) when (e.Status is not null)
            {
                // podman cannot describe every pod.
            }
        }
        return members.FindAll(member => !_isInit.GetValueOrDefault(member.Id));
    }

    /// <summary>The manifest has names without underscores, and may leave out a prefix with the pod's name.</summary>
    private static bool IsListed(string container, string manifest)
    {
        var (name, pod) = (Plain(container), Plain(PodName().Match(manifest).Groups[1].Value));
        return ContainerName().Matches(Section().Match(manifest).Value).Select(match => Plain(match.Groups[1].Value))
            .Any(listed => name == listed || name == $"{pod}-{listed}");
    }

    private static string Plain(string name) => name.Trim('/', '"').Replace("_", "", StringComparison.Ordinal);

    [GeneratedRegex(@"^  name: (\S+)$", RegexOptions.Multiline)]
    private static partial Regex PodName();

    [GeneratedRegex(@"^  initContainers:\n(?:(?:  [- ] .*)?\n)*", RegexOptions.Multiline)]
    private static partial Regex Section();

    [GeneratedRegex(@"^  [- ] name: (\S+)$", RegexOptions.Multiline)]
    private static partial Regex ContainerName();
}
