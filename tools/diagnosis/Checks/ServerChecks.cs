using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>
/// Servers of this node's containers that listen and take nothing, because they hang, were stopped or are paused. The kernel
/// accepts connections for them, so that to a client they look alive.
/// </summary>
internal static class ServerChecks
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    /// <param name="backends">Backends of this node that have just been asked for a connection: what hangs has one waiting.</param>
    public static IReadOnlyList<(Service Service, Diagnosed Found)> Run(IEnumerable<BackendAttempt> backends) =>
        [.. SideBySide.Run([.. backends.DistinctBy(backend => (backend.Endpoint.Id, backend.Port))], Examine, ServiceChecks.AtOnce)
            .OfType<(Service, Diagnosed)>()];

    private static (Service, Diagnosed)? Examine(BackendAttempt backend)
    {
        try
        {
            using var netns = NamespaceReading.Open(backend.Endpoint.Netns);
            var stuck = Stuck(() => SocketTable.Tcp(netns).Where(socket => socket.Port == backend.Port), Pause);
            return stuck is null ? null : (backend.Service, Say(backend, stuck, SocketTable.ProcessOf(stuck.Inode)));
        }
        catch (KernelException)
        {
            // The container has ended meanwhile.
            return null;
        }
    }

    /// <summary>A listener whose queue is not empty, and never gets shorter within a moment.</summary>
    /// <param name="read">The listeners as they are now.</param>
    public static ListeningSocket? Stuck(Func<IEnumerable<ListeningSocket>> read, TimeSpan pause)
    {
        var stuck = read().Where(socket => socket.Queued > 0).ToList();
        for (var looked = TimeSpan.Zero; stuck.Count > 0 && looked < Attempt.Moment; looked += pause)
        {
            Thread.Sleep(pause);
            stuck = [.. read().Where(socket => stuck.Any(before => before.Inode == socket.Inode && before.Queued <= socket.Queued))];
        }
        return stuck.FirstOrDefault();
    }

    private static Diagnosed Say(BackendAttempt backend, ListeningSocket socket, (string Name, int Pid)? owner)
    {
        var remedy = owner is not { } process ? "check the container's server process and restart it"
            : NodeView.IsStopped(process.Pid) ? $"kill -CONT {Text.Number(process.Pid)}, and find out what stopped the process"
            : $"unpause the container if it is paused; otherwise check the log of {process.Name} and " +
                $"/proc/{Text.Number(process.Pid)}/stack, and restart the process";
        return Finding(backend, $"{Text.Number(socket.Queued)} connection(s) waiting in the accept queue" + (owner is { } known
            ? $" of {known.Name} (pid {Text.Number(known.Pid)}{(NodeView.IsStopped(known.Pid) ? ", stopped" : "")})"
            : ""), remedy);
    }

    public static Diagnosed Finding(BackendAttempt backend, string evidence, string remedy) =>
        DoctorChecks.BackendStuck.Diagnose(backend.Endpoint.Name,
            $"{backend.Endpoint.Name}{(backend.Node is null ? "" : $" on {backend.Node}")} listens on port {Text.Number(backend.Port)} " +
            $"but does not accept connections, so some connections to service {backend.Service.Name} hang", evidence,
            remedy + backend.DrainAdvice).Concerning(backend.About);
}
