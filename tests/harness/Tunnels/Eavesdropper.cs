namespace OverlayNet.TestHarness.Tunnels;

/// <summary>tcpdump on the underlay's switch, looking for the text of <c>marked_datagrams.py</c>.</summary>
public sealed class Eavesdropper : IDisposable
{
    private readonly string _file;
    private readonly BackgroundProcess _tcpdump;

    public Eavesdropper(Cluster cluster)
    {
        _file = Path.Combine(cluster.Directory, $"{Guid.NewGuid():n}.pcap");
        _tcpdump = BackgroundProcess.In(cluster.Lan, "tcpdump", "-n", "-U", "--immediate-mode", "-s", "300", "-Z", "root", "-i", "br0",
            "-w", _file, "not tcp").Says("listening on");
    }

    public static string Datagrams => Tree.Library("marked_datagrams.py");

    /// <summary>Packets so far whose payload could be read.</summary>
    public int Readable => File.ReadAllBytes(_file).AsSpan().Count("readable-payload"u8);

    /// <summary>WireGuard's data packets so far: the proof that the judge is where the traffic is.</summary>
    public int Encrypted => Commands.Run("tcpdump", "-n", "-r", _file, "portrange 7374-7375 and (udp[8] = 4 or ip6[48] = 4)").Lines.Count;

    public static void UntilEcho(Container from, string address, int bytes = 100) => Wait.Until($"{address} answers {from.Name}",
        () => from.Exec(Datagrams, "once", address, Cluster.Number(bytes)).Code == 0, TimeSpan.FromSeconds(90),
        () => from.Node.TryCli("status").Output + from.Node.Log);

    public void Dispose() => _tcpdump.Dispose();
}
