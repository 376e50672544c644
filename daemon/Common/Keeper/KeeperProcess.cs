using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Keeper;

/// <summary>
/// The process that outlives the daemon: it holds open descriptors (DNS sockets, and the links of programs that answer
/// names) by name and hands them to the daemon's successor, so that queries are answered or wait in their sockets meanwhile.
/// It does nothing else and reads nothing from them.
/// </summary>
/// <remarks>
/// Messages: <c>put NAME</c> with a descriptor, <c>drop NAME</c>, <c>list</c> (answered by one <c>has NAME</c> a descriptor, then
/// <c>end</c>), <c>quit</c>, and <c>format</c> (answered by <c>format 1</c>; the first keepers do not answer, so whoever asks sends
/// <c>list</c> right behind it).
/// </remarks>
internal static class KeeperProcess
{
    /// <summary>Of these messages. A daemon and its keeper may be of different releases.</summary>
    private const int Format = 1;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(10), PathCheck = TimeSpan.FromMilliseconds(200);

    /// <summary>Serves one daemon after the other until told to quit.</summary>
    public static int Run(string socketPath)
    {
        // A reload with 'pkill -HUP overlaynet' reaches the keeper too.
        using var reload = PosixSignalRegistration.Create(PosixSignal.SIGHUP, signal => signal.Cancel = true);
        var held = new Dictionary<string, SafeFileHandle>();
        using var listener = DescriptorChannel.Listen(socketPath);
        var inode = FileOps.Inode(socketPath);
        // Where it is a unit of its own: the daemon starts when there is somebody to connect to.
        using (var manager = new ServiceManager(Environment.GetEnvironmentVariable))
            manager.Ready("holding the sockets of overlaynetd");
        while (true)
        {
            try
            {
                while (!listener.WaitForPeer(PathCheck))
                {
                    // The state directory was replaced. No daemon can find this process now, and its sockets would block theirs.
                    if (File.Exists(socketPath) && FileOps.Inode(socketPath) != inode)
                        return 0;
                }
                using var peer = listener.Accept();
                if (!Serve(peer, held))
                    break;
            }
            catch (KernelException)
            {
                // The daemon died in the middle of a message, or there is no descriptor left for now; it connects again.
                Thread.Sleep(Pause);
            }
        }
        File.Delete(socketPath);
        return 0;
    }

    private static bool Serve(DescriptorChannel peer, Dictionary<string, SafeFileHandle> held)
    {
        while (peer.Receive() is var (text, descriptor))
        {
            var (verb, name) = text.Split(' ', 2) is [var v, var n] ? (v, n) : (text, "");
            switch (verb)
            {
                case "put" when descriptor is not null:
                    if (held.Remove(name, out var before))
                        before.Dispose();
                    held[name] = descriptor;
                    break;
                case "drop":
                    if (held.Remove(name, out var dropped))
                        dropped.Dispose();
                    break;
                case "list":
                    foreach (var (key, handle) in held)
                        peer.Send($"has {key}", handle);
                    peer.Send("end");
                    break;
                case "format":
                    peer.Send($"format {Format}");
                    break;
                case "quit":
                    return false;
            }
        }
        return true;
    }
}
