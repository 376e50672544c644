using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes.Docker;
using OverlayNet.Kernel;
using OverlayNet.TestHarness.Compatibility;

namespace OverlayNet.UnitTests.Promises;

/// <summary>Calls of Docker's plugin protocol that are answered, asked of the server itself.</summary>
internal static class DockerPromises
{
    private const string Unknown = "does not implement this method", NoMember = "not a member";

    // All that libnetwork 20.10 to 28 may ask.
    private static readonly string[] Calls =
    [
        "Plugin.Activate",
        .. ((string[])["GetCapabilities", "AllocateNetwork", "FreeNetwork", "CreateNetwork", "DeleteNetwork", "CreateEndpoint",
            "DeleteEndpoint", "EndpointOperInfo",
            "Join", "Leave", "DiscoverNew", "DiscoverDelete", "ProgramExternalConnectivity",
            "RevokeExternalConnectivity"]).Select(call => $"NetworkDriver.{call}"),
        .. ((string[])["GetCapabilities", "GetDefaultAddressSpaces", "RequestPool", "ReleasePool", "RequestAddress",
            "ReleaseAddress"]).Select(call => $"IpamDriver.{call}"),
    ];

    public static async Task List(PromiseList list)
    {
        var path = Path.Combine(Path.GetTempPath(), $"overlaynet-test-{Guid.NewGuid():N}.sock");
        await using var server = await PluginServer.StartAsync(path, PluginScope.Local, Task.CompletedTask,
            () => throw Refuse.Unavailable(NoMember), NullLoggerFactory.Instance);
        using var http = new HttpClient(UnixHttp.Handler(path));
        foreach (var call in Calls)
        {
            using var answer = await http.PostAsync($"http://plugin/{call}", new StringContent("{}"));
            if (!(await answer.Content.ReadAsStringAsync()).Contains(Unknown, StringComparison.Ordinal))
                list.Add($"docker /{call}");
        }
    }
}
