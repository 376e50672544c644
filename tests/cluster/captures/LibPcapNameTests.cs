using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Captures;

/// <summary>libpcap under the name that it has outside Debian's family. An empty file hides a name from the loader.</summary>
public sealed class LibPcapNameTests : IDisposable
{
    // A pcap file for Ethernet, with one ARP request from 192.0.2.1.
    private const string Recording = "d4c3b2a1020004000000000000000000ffff000001000000" + "00000000000000002a0000002a000000" +
        "ffffffffffff02000000000108060001080006040001020000000001c0000201000000000000c0000202";

    private readonly string _directory = Directory.CreateTempSubdirectory("overlaynet-test-pcap-").FullName;

    [Fact]
    public void Upstreams_name_is_found_and_a_missing_library_names_its_package()
    {
        File.WriteAllBytes($"{_directory}/arp.pcap", Convert.FromHexString(Recording));
        File.WriteAllText($"{_directory}/libpcap.so.0.8", "");
        File.WriteAllText($"{_directory}/libpcap.so.1", "");
        Assert.Contains("apt-get install libpcap0.8", Filter().Error);

        var installed = Commands.Run("/sbin/ldconfig", "-p").Lines.First(line => line.Contains("libpcap.so.0.8 ")).Split(' ')[^1];
        File.Copy(installed, $"{_directory}/libpcap.so.1", overwrite: true);
        Assert.Contains("192.0.2.1", Filter().Succeeded().Output);
    }

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private CommandResult Filter() => Commands.Run(
        "env", $"LD_LIBRARY_PATH={_directory}", Path.Combine(Tree.Out, "overlaynet"), "capture", "--read", $"{_directory}/arp.pcap",
        "--filter", "arp");
}
