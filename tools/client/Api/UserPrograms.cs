using System.Diagnostics;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Api;

/// <summary>Starts the user's own ssh or sudo, with the user's environment.</summary>
internal static class UserPrograms
{
    // The shell only finds the program in PATH; .NET would try the current directory first.
    public static Process Start(IEnumerable<string> command, bool pipes) =>
        Launcher.StartUserProgram(Tool.Shell.Locate(), ["-c", "exec \"$@\"", "sh", .. command], pipes: pipes);
}
