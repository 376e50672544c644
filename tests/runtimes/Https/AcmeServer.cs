using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Https;

/// <summary>Pebble outside the cluster, with a DNS server on which it checks DNS-01 challenges.</summary>
internal sealed class AcmeServer : IDisposable
{
    public const string Address = "192.0.2.254", Directory = $"https://{Address}:14000/dir", Dns = $"{Address}:8053",
        DnsApi = $"{Address}:8055";

    private readonly BackgroundProcess _dns, _pebble;

    public AcmeServer(Cluster cluster)
    {
        var folder = System.IO.Directory.CreateDirectory($"{cluster.Directory}/acme").FullName;
        (ServerCertificate, Root) = ($"{folder}/server.crt", $"{folder}/root.crt");
        Commands.Run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=pebble",
            "-addext", $"subjectAltName=IP:{Address}", "-keyout", $"{folder}/server.key", "-out", ServerCertificate).Succeeded();
        File.WriteAllText($"{folder}/pebble.json", $$$"""
            {"pebble": {"listenAddress": "{{{Address}}}:14000", "managementListenAddress": "{{{Address}}}:15000",
                "certificate": "{{{ServerCertificate}}}", "privateKey": "{{{folder}}}/server.key"}}
            """);
        _dns = BackgroundProcess.In(cluster.Outside, "pebble-challtestsrv", "-dns01", Dns, "-management", DnsApi, "-http01", "",
            "-https01", "", "-tlsalpn01", "");
        _pebble = BackgroundProcess.In(cluster.Outside, "env", "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "pebble", "-config",
            $"{folder}/pebble.json", "-dnsserver", Dns);
        Wait.Until("Pebble gives its root", () => Commands.AsRootIn(cluster.Outside, "curl", "-sf", "--noproxy", "*", "--cacert",
            ServerCertificate, "-o", Root, $"https://{Address}:15000/roots/0").Code == 0, seen: () => Log);
    }

    /// <summary>The file with the certificate of its own API.</summary>
    public string ServerCertificate { get; }

    /// <summary>The file with the CA of the certificates that it issues.</summary>
    public string Root { get; }

    public string Log => _pebble.Output;

    public void Dispose()
    {
        _pebble.Dispose();
        _dns.Dispose();
    }
}
