using System.Globalization;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Captures;

public sealed class MemoryTests(ITestOutputHelper output)
{
    // As docs/reference/capture.md states it.
    private const int MaxMegabytes = 400;

    // Full segments as fast as possible, then datagrams from more ports than the analysis follows.
    private const string Flood = """
        import socket, sys, time
        stream, end = socket.create_connection((sys.argv[1], 9000)), time.monotonic() + 5
        while time.monotonic() < end:
            stream.sendall(bytes(1 << 20))
        query = bytes.fromhex('0100 0001 0000 0000 0000 01 61 00 0001 0001')
        datagrams = socket.socket(type=socket.SOCK_DGRAM)
        for number in range(200_000):
            datagrams.sendto((number % 65536).to_bytes(2, 'big') + query, (f'10.10.0.{200 + number // 65536}', 53))
        """;

    [Fact]
    public void A_capture_of_a_hundred_containers_stays_within_its_bound_under_a_flood()
    {
        using var bed = new CaptureBed();
        for (var i = 0; i < 100; i++)
            bed.Cluster.Attach($"c{i}", bed.Manager, "app");
        for (var host = 200; host < 204; host++)
            Commands.Run("ip", "-n", bed.Client.Netns, "neigh", "add", $"10.10.0.{host}", "lladdr", "02:00:00:00:00:99", "dev", "eth0")
                .Succeeded();
        bed.Web1.Start("socat", "-d", "-d", "-u", "TCP-LISTEN:9000,fork", "OPEN:/dev/null").Says("listening");
        using var capture = new RunningCapture(bed.Manager, "--network", "app", "--quiet", "--write", "/dev/null");
        var idle = PeakMegabytes(capture);

        bed.Client.Exec("python3", "-c", Flood, bed.Web1.Address!).Succeeded();

        var flooded = PeakMegabytes(capture);
        capture.End();
        output.WriteLine($"idle {idle} MB, flooded {flooded} MB\n{capture.Messages}");
        Assert.Contains("c99", capture.Messages, StringComparison.Ordinal);
        Assert.InRange(idle, 1, MaxMegabytes / 3);
        Assert.InRange(flooded, idle, MaxMegabytes);
    }

    private static int PeakMegabytes(RunningCapture capture) => int.Parse(
        File.ReadLines($"/proc/{capture.Pid}/status").Single(line => line.StartsWith("VmHWM", StringComparison.Ordinal))[6..^2],
        CultureInfo.InvariantCulture) / 1000;
}
