namespace OverlayNet.Tools.Api;

/// <summary>What the two ends of an SSH connection agree on. They may run different releases.</summary>
internal static class DialStdio
{
    public const string Name = "dial-stdio", Greeting = "overlaynet dial-stdio 1\n";

    /// <summary>EX_UNAVAILABLE and EX_NOPERM of sysexits.h.</summary>
    public const int DaemonDown = 69, Denied = 77;
}
