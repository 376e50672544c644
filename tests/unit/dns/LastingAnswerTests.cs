using System.Net;
using System.Text;
using OverlayNet.Dns;
using OverlayNet.Dns.Answer;
using OverlayNet.Dns.Table;

namespace OverlayNet.UnitTests.Dns;

/// <summary>Which answers may be given to all clients of the same networks until the name changes: those the kernel gives.</summary>
public sealed unsafe class LastingAnswerTests
{
    private const int Empty = 1;
    private const string Domain = "overlay.internal";
    private static readonly ZoneInfo Zone = new(Domain, "dc1", 1) { Synced = true };

    [Theory]
    [InlineData("web", 16)]
    [InlineData("WEB", 16)]
    [InlineData("www", 16)]
    [InlineData("web.front", 16)]
    [InlineData("web.any-net.overlay.internal", 16)]
    [InlineData("web.front.overlay.internal", 16)]
    [InlineData("web.front.dc1.overlay.internal", 16)]
    [InlineData("web-1.web.front", 16)]
    [InlineData("web-1.web", 16)]
    [InlineData("web.front.overlay.internal.any-net.overlay.internal", 16)]
    [InlineData("web-1.web.front.dc1.overlay.internal.any-net.overlay.internal", 16)]
    // In the client's second network.
    [InlineData("store", 16)]
    [InlineData("store.back", 16)]
    [InlineData("store.back.dc1.overlay.internal", 16)]
    // Changes of nodes do not reach the kernel.
    [InlineData("node-a", 0)]
    // Several addresses, one of which comes first by lot; none at all; not ours.
    [InlineData("db", 0)]
    [InlineData("empty", 0)]
    [InlineData("nobody", 0)]
    [InlineData("front.overlay.internal", 0)]
    public void Lasts(string name, int size)
    {
        Assert.Equal(size, Ask(name, RrType.A, [SampleConfig.Front, SampleConfig.Back]));
    }

    [Fact]
    public void Where_the_listeners_network_is_not_known_nothing_lasts() =>
        Assert.Equal(0, Ask("node-a", RrType.A, []));

    [Theory]
    [InlineData(RrType.AAAA, 28)]
    [InlineData(RrType.ANY, 0)]
    [InlineData(RrType.TXT, 0)]
    public void Types(RrType type, int size) => Assert.Equal(size, Ask("web", type, [SampleConfig.Front, SampleConfig.Back]));

    [Theory]
    [InlineData("store", Empty)]
    [InlineData("db", 0)]
    [InlineData("empty", 0)]
    [InlineData("nobody", 0)]
    public void An_empty_answer_lasts_if_the_other_familys_does(string name, int size) =>
        Assert.Equal(size, Ask(name, RrType.AAAA, [SampleConfig.Front, SampleConfig.Back]));

    [Fact]
    public void A_network_called_as_the_data_centre_is_not_to_be_found_by_its_name_alone()
    {
        // web.dc1.overlay.internal: dc1 is taken for the data centre first, and web for a network.
        var named = SampleConfig.Front with { Name = "dc1" };
        Assert.Equal(0, Ask("web.dc1.overlay.internal", RrType.A, [named]));
        Assert.Equal(16, Ask("web.dc1.dc1.overlay.internal", RrType.A, [named]));
        Assert.Equal(16, Ask("web.dc1", RrType.A, [named]));
    }

    /// <returns>Octets of the record that lasts, or <see cref="Empty"/>; 0: the answer does not last.</returns>
    private static int Ask(string name, RrType type, DnsNetwork[] networks)
    {
        var views = networks.Select(network =>
        {
            var view = new NetworkNames(network.Id, network.Name, Zone.Suffix, 5);
            view.Apply(network);
            return view;
        }).ToList();
        var nodes = new NetworkNames("", "node", Zone.Suffix, 5, reverse: false);
        nodes.Apply(new DnsNetwork { Id = "", Name = "node", Endpoints = [SampleConfig.Endpoint("n", "node-a", "192.0.2.1")] });
        var listener = new ListenerView(Zone, new Scope([.. views, nodes], internalOnly: false), null, [], null, false);
        var processor = new QueryProcessor(new ServerCookies(TimeProvider.System));
        var packet = new byte[4096];
        byte[] query =
        [
            0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, .. name.Split(
                '.').SelectMany(label => (byte[])[(byte)label.Length, .. Encoding.ASCII.GetBytes(label)]), 0,
            0, (byte)type, 0, 1,
        ];
        query.CopyTo(packet, 0);
        fixed (byte* p = packet)
        {
            processor.Process(p, query.Length, tcp: false, ClientAddress.From(IPAddress.Loopback), listener);
            return processor.IsLasting ? Math.Max(Empty, processor.LastingRecord.Length) : 0;
        }
    }
}
