using Tmds.Linux;

namespace OverlayNet.Kernel;

public static class ProcessSignals
{
    /// <summary>Gives SIGHUP its default action, even if this process was started with the signal ignored.</summary>
    public static unsafe void ResetHangup()
    {
        // All zeros is SIG_DFL.
        sigaction action = default;
        _ = LibC.sigaction(LibC.SIGHUP, &action, null);
    }
}
