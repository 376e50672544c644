using OverlayNet.TestRunner.Host;

namespace OverlayNet.RuntimeTests;

internal static class Program
{
    private static Task<int> Main(string[] arguments) => TestHost.ExecuteAsync(typeof(Program).Assembly, arguments);
}
