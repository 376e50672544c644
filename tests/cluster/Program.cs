using OverlayNet.TestRunner.Host;

namespace OverlayNet.ClusterTests;

internal static class Program
{
    private static int Main(string[] arguments) => TestHost.Execute(typeof(Program).Assembly, arguments);
}
