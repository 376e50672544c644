using System.IO.Compression;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Runtimes.Cni;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Capture.Files;
using OverlayNet.Tools.Diagnosis.Probing;
using OverlayNet.Tools.Diagnosis.Trace;
using OverlayNet.Tools.Netavark;
using OverlayNet.Tools.Output;
using OverlayNet.UnitTests.Daemon.Managers;
using OverlayNet.UnitTests.Tools.Capture;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.UnitTests.Fuzzing;

/// <summary>Backups, capture files, and the values of options that have a syntax of their own.</summary>
internal static class DataTargets
{
    private const string FileName = "sample";
    private static readonly string Backup = BackupReaderTests.TextOf(3, 20);

    // A file header, a packet header and four bytes.
    private static readonly byte[] Pcap = Convert.FromHexString(
        "d4c3b2a1020004000000000000000000ffff000001000000" + "01000000020000000400000004000000" + "01020304");

    public static IEnumerable<FuzzTarget> All =>
    [
        Of<InvalidDataException>("backup", [Encoding.UTF8.GetBytes(Backup), Encoding.Unicode.GetBytes(Backup)], ReadBackup, FileName),
        Of<CaptureFileException>("capture file", [Pcap, Gzip(Pcap), FileTests.Written(out _)], ReadCapture, FileName),
        Value<RegistryException>("backend", BackendSpecs.Parse, "[2001:db8::31]:5432,weight=5", "db.example.com:80,id=a,tag=b"),
        Value<RegistryException>("health check", text => HealthSpecs.Parse(text.Split(' '), null), "http:/healthz interval=5s", "tcp"),
        Value<RegistryException>("track", VipTrackSpecs.Parse, "process:haproxy,weight=-20", "route:0.0.0.0/0", "script:/a,interval=2s"),
        Value<FormatException>("route", VirtualRoute.Parse, "0.0.0.0/0,via=192.0.2.1,metric=50,table=7", "2001:db8::/32,interface=eth0"),
        Value<FormatException>("rule", VirtualRule.Parse, "from:192.0.2.100/32,table=100,priority=5"),
        Value<CommandFailure>("template", text => OverlayNet.Tools.Parsing.Template.Parse(text, ["name", "id"]), "{{.Name}} {{.ID}}"),
        Value<CommandFailure>("ssh URL", text => SshHost.Parse("--host", text), "ssh://me@[2001:db8::1]:22/run/a.sock"),
        Value<CommandFailure>("trace target", TraceTarget.Parse, "web.app:80", "[2001:db8::1]:443"),
        Value<CommandFailure>("netavark request", NetavarkPlugin.Parse, """{"name": "app", "options": {"a": "b"}}"""),
        Value<CniException>("CNI arguments", CniArguments.Parse, "IgnoreUnknown=1;K8S_POD_NAME=web"),
        new("resolv.conf", [[.. "nameserver 192.0.2.53\noptions rotate timeout:2 use-vc"u8], [.. "nameserver fe80::1%1"u8]],
            (input, _) => OverlayNet.Dns.Forward.ResolvConfReader.Parse(Text(input)).Servers.Count > 0),
        new("iptables counters", [[.. "*filter\n[1:2] -A INPUT -p tcp -j DROP\nCOMMIT"u8]],
            (input, _) => LegacyCounters.Parse("ip", Text(input)).ToList().Count > 0),
        new("duration", [[.. "1h30m"u8], [.. "2.5s"u8]], (input, _) => Durations.Parse(Text(input), Durations.Second) is not null),
        new("host ports", [[.. "[::1]:8080-8081:80-81/udp"u8]], (input, directory) => HostPorts.Parse(Text(input), out _) is not null),
    ];

    /// <summary>A backup that is accepted has the original's content.</summary>
    private static void ReadBackup(byte[] input) => Assert.Equal(Enumerable.Range(0, 3).Select(i => ($"key{i}", new string('0', 40))),
        new BackupReader(new MemoryStream(input), FileName).Read().Content.Select(put => (put.Key, Convert.ToHexString(put.Value.Span))));

    private static void ReadCapture(byte[] input)
    {
        using var reader = CaptureFileReader.Open(new MemoryStream(input), FileName);
        while (reader.TryRead(out var record))
            Assert.True(record.Data.Length <= record.Length);
    }

    private static FuzzTarget Value<TError>(string name, Func<string, object?> parse, params string[] samples) where TError : Exception =>
        Of<TError>(name, [.. samples.Select(Encoding.UTF8.GetBytes)], input => parse(Text(input)), "");

    /// <param name="subject">What the message of a refusal begins with.</param>
    private static FuzzTarget Of<TError>(string name, byte[][] samples, Action<byte[]> parse, string subject) where TError : Exception =>
        new(name, samples, (input, _) =>
        {
            try
            {
                parse(input);
                return true;
            }
            catch (TError e) when (e.Message.StartsWith(subject, StringComparison.Ordinal))
            {
                return false;
            }
        });

    private static string Text(byte[] input) => Encoding.UTF8.GetString(input);

    private static byte[] Gzip(byte[] plain)
    {
        using var packed = new MemoryStream();
        using (var gzip = new GZipStream(packed, CompressionLevel.Fastest))
            gzip.Write(plain);
        return packed.ToArray();
    }
}
