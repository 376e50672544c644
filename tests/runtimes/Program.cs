using OverlayNet.TestRunner.Host;

namespace OverlayNet.RuntimeTests;

internal static class Program
{
    private static int Main(string[] arguments) => TestHost.Execute(typeof(Program).Assembly, arguments);
}
