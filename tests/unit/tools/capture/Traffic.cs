using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Capture.Cluster;
using OverlayNet.Tools.Capture.Decode;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Findings;

namespace OverlayNet.UnitTests.Tools.Capture;

/// <summary>Frames on their way through a filter and all rules. Times are in milliseconds.</summary>
internal sealed class Traffic
{
    public const byte Fin = 0x11, Syn = 2, SynAck = 0x12, Rst = 0x14, Ack = 0x10, PushAck = 0x18;
    public const long Ms = 1_000_000;

    /// <summary>When the frames at time 0 were captured. Every object of <see cref="Registry"/> is older.</summary>
    public const long StartNs = 1_800_000_000_000 * Ms;

    private static readonly PacketDecoder Decoder = new();
    private readonly Dictionary<(string, LinkType), CaptureInterface> _points = [];
    private readonly CaptureFilter? _filter;
    private readonly FindingRules _rules;

    /// <param name="isLive">Live, a point whose name has no "/" and is not "underlay" is a container's port.</param>
    public Traffic(string? filter = null, bool isLive = false, ClusterHistory? cluster = null)
    {
        (_filter, Origin) = (filter is null ? null : new CaptureFilter(filter, isLive), new CaptureOrigin("test", isLive));
        _rules = new FindingRules(new RuleContext(cluster, _filter, PacketDecoder.IanaVxlanPort));
    }

    /// <summary>Two nodes, and network app with service web, whose backend web1 is on node2.</summary>
    public static RegistrySnapshot Registry { get; } = new()
    {
        ClusterId = "c",
        ClusterDomain = "overlay.internal",
        Nodes =
        [
            new Node { Id = "n1", Name = "node1", Dc = "dc1", Address = IPAddress.Parse("192.0.2.1") },
            new Node { Id = "n2", Name = "node2", Dc = "dc1", Address = IPAddress.Parse("192.0.2.2") },
        ],
        Networks =
        [
            new Network
            {
                Id = "w1", Name = "app", Vni = 4096, GatewayMac = "02:00:00:00:00:01", Subnet4 = IPNetwork.Parse("10.10.0.0/24"),
            },
        ],
        Services =
        [
            new Service
            {
                Id = "s1", Name = "web", NetworkId = "w1", Vip4 = IPAddress.Parse("10.10.0.2"), Ports = [new() { Port = 80, Target = 80 }],
            },
        ],
        Endpoints =
        [
            new Endpoint
            {
                Id = "e1", Name = "web1", NodeId = "n2", NetworkId = "w1", ServiceId = "s1", Mac = Frames.MacB.ToString(),
                Address4 = IPAddress.Parse("10.10.0.6"),
            },
        ],
    };

    public CaptureOrigin Origin { get; }

    public int SnapLength { get; init; } = int.MaxValue;

    public IReadOnlyList<Finding> Findings => field ??= _rules.End();

    public static ClusterHistory History(RegistrySnapshot? registry = null) => new(registry ?? Registry, StartNs, isCurrent: true);

    public static CapturedPacket Captured(byte[] frame, CaptureInterface? point = null, long timeNs = StartNs,
        int snapLength = int.MaxValue)
    {
        var record = new CaptureRecord(point ?? new CaptureInterface(new CaptureOrigin("test", false), "", LinkType.Ethernet), timeNs,
            frame.Length, frame.AsMemory(0, Math.Min(frame.Length, snapLength)));
        return new CapturedPacket(record, record.Decode(Decoder));
    }

    public Traffic See(double ms, byte[] frame, string point = "underlay", LinkType link = LinkType.Ethernet)
    {
        var captured = Captured(frame, PointOf(point, link), StartNs + (long)(ms * Ms), SnapLength);
        captured.Interface.Cover(captured.TimeNs);
        if (_filter?.Accepts(captured) != false)
            _rules.See(captured);
        return this;
    }

    /// <summary>The capture runs until then.</summary>
    public Traffic Until(double ms)
    {
        foreach (var point in _points.Values)
            point.Cover(StartNs + (long)(ms * Ms));
        return this;
    }

    /// <summary>The findings are exactly these, each as "severity check object".</summary>
    public void Expect(params string[] findings) =>
        Assert.Equal(findings, Findings.Select(finding => $"{finding.Severity} {finding.Check} {finding.Object}"));

    private CaptureInterface PointOf(string name, LinkType link)
    {
        if (!_points.TryGetValue((name, link), out var point))
            _points[(name, link)] = point = new CaptureInterface(Origin, name, link)
            {
                Description = Origin.IsLive && !name.Contains("underlay") && !name.Contains('/') ? CaptureInterface.PortDescription : "",
            };
        return point;
    }
}
