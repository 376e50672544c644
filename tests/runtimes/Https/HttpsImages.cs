using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Https;

/// <summary>Stand-ins for the images of docs/examples/https, so that no registry is needed. Traefik is the real program.</summary>
internal static class HttpsImages
{
    private const string Traefik = "/var/cache/overlaynet-test/consul/bin/traefik";

    // The test's DNS server has no zones, in which the ACME client would look for its record.
    private const string StartTraefik = """
        #!/bin/sh
        exec /traefik "$@" --certificatesresolvers.acme.acme.dnschallenge.propagation.disablechecks=true
        """;

    // The ACME client's provider "exec" calls it. Records are not removed, because that would take the other Traefik's too.
    private const string SetRecord = $$"""
        #!/bin/sh
        [ "$1" != present ] || wget -qO- --post-data "{\"host\": \"$2\", \"value\": \"$3\"}" http://{{AcmeServer.DnsApi}}/set-txt
        """;

    private const string Whoami = """
        #!/bin/sh
        printf 'Content-Type: text/plain\r\n\r\n%s|%s|%s\n' "$WHOAMI_NAME" "$(hostname)" "$HTTP_X_FORWARDED_FOR"
        """;

    /// <summary>What the reader puts into proxy/.env.</summary>
    public static string[] Settings { get; } =
    [
        "ACME_EMAIL=admin@example.com", $"ACME_SERVER={AcmeServer.Directory}", "DNS_PROVIDER=exec", "EXEC_PATH=/set-record",
        "EXEC_POLLING_INTERVAL=1", "LEGO_CA_CERTIFICATES=/acme-server.crt", "LEGO_DISABLE_CNAME_SUPPORT=true",
    ];

    /// <param name="edge">The hosts that run Traefik.</param>
    public static void Import(IReadOnlyList<DockerHost> hosts, IEnumerable<DockerHost> edge, AcmeServer acme)
    {
        var work = Directory.CreateTempSubdirectory("overlaynet-https-").FullName;
        try
        {
            var whoami = Pack(work, "whoami", ("www/cgi-bin/index.cgi", Whoami));
            Parallel.ForEach(hosts, host => host.Run("import", "--change",
                """CMD ["sh", "-c", "trap exit TERM; httpd -f -h /www & wait"]""", whoami, "traefik/whoami"));
            var traefik = Pack(work, "proxy", ("start", StartTraefik), ("set-record", SetRecord),
                ("acme-server.crt", File.ReadAllText(acme.ServerCertificate)));
            Commands.Run("tar", "-rhf", traefik, "-C", Path.GetDirectoryName(Traefik)!, "./traefik").Succeeded();
            Parallel.ForEach(edge, host => host.Run("import", "--change", """ENTRYPOINT ["/start"]""", traefik, "traefik:v3.7"));
        }
        finally
        {
            Directory.Delete(work, recursive: true);
        }
    }

    /// <returns>A tar file of busybox, the loader that Traefik needs, and these files.</returns>
    private static string Pack(string work, string name, params (string Path, string Text)[] files)
    {
        var (root, tar) = ($"{work}/{name}", $"{work}/{name}.tar");
        foreach (var (path, text) in files)
        {
            Directory.CreateDirectory(Path.GetDirectoryName($"{root}/{path}")!);
            File.WriteAllText($"{root}/{path}", text + "\n");
        }
        File.Copy(Images.Tar(Images.Debian), tar);
        Commands.Run("tar", ["-rf", tar, "--mode=755", "-C", root, .. files.Select(file => file.Path)]).Succeeded();
        return tar;
    }
}
