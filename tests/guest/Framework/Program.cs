using OverlayNet.TestRunner.Host;

namespace OverlayNet.GuestTests.Framework;

/// <summary>Started twice for a run: on the host, where <see cref="GuestTestFramework"/> boots the guest, and in the guest.</summary>
internal static class Program
{
    private static int Main(string[] arguments) =>
        TestHost.Execute(typeof(Program).Assembly, arguments, diagnostics => new GuestTestFramework(diagnostics));
}
