using OverlayNet.TestRunner.Host;

namespace OverlayNet.ClusterTests;

internal static class Program
{
    private static Task<int> Main(string[] arguments) => TestHost.ExecuteAsync(typeof(Program).Assembly, arguments);
}
