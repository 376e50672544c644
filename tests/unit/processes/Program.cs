using OverlayNet.TestRunner.Host;
using OverlayNet.UnitTests.Daemon.Registry.Store;

namespace OverlayNet.UnitTests.Processes;

/// <summary>The entry points of child processes that tests start, and that of tools/test.</summary>
internal static class Program
{
    private static Task<int> Main(string[] args) => args switch
    {
        ["store-writer", var path] => StoreWriterProcess.RunAsync(path),
        ["state-lock", var directory] => StateLockProcess.RunAsync(directory),
        _ => TestHost.ExecuteAsync(typeof(Program).Assembly, args),
    };
}
