using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Ui;

/// <summary>The web UI under a DNS name: with its own certificate, or behind HAProxy.</summary>
public sealed class PublicNameTests : IDisposable
{
    private const string Origin = "https://net.example.com:8443";
    private readonly Cluster _cluster = Cluster.Start(1);

    public PublicNameTests() => Commands.Run("sh", "-ec", $$"""
        cd {{_cluster.Directory}}
        issue() { n=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$n -keyout $n.key -out $n.crt "$@"; }
        issue root
        issue middle -CA root.crt -CAkey root.key
        issue leaf -CA middle.crt -CAkey middle.key -addext 'subjectAltName=DNS:*.ui.example.com,DNS:net.example.com'
        cat leaf.crt middle.crt leaf.key >server.pem
        """).Succeeded();

    private ClusterNode Node => _cluster.Nodes[0];

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void It_answers_under_the_names_of_its_certificate()
    {
        using var ui = PageTests.Start(Node, out var address, "--allow-changes", "--listen", "127.0.0.1:8443",
            "--certificate", $"{_cluster.Directory}/server.pem");

        AssertGuarded(address, Origin);
        Assert.StartsWith("not logged in", Curl("-H", "Host: a.ui.example.com", Origin), StringComparison.Ordinal);
        Assert.Contains("not allowed", Curl("-H", "Host: other.example.com", Origin), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", "http-request set-header Host 127.0.0.1:8080")]
    [InlineData("/net", "")]
    [InlineData("/net", @"http-request replace-path /net(.*) \1")]
    public void It_works_behind_a_TLS_proxy(string path, string rewrite)
    {
        File.WriteAllText($"{_cluster.Directory}/proxy.cfg", $"""
            global
                maxconn 20
            listen ui
                mode http
                bind 127.0.0.1:8443 ssl crt {_cluster.Directory}/server.pem
                {rewrite}
                server ui 127.0.0.1:8080

            """);
        using var proxy = BackgroundProcess.In(Node.Netns, "haproxy", "-db", "-f", $"{_cluster.Directory}/proxy.cfg");
        using var ui = PageTests.Start(Node, out var address, "--allow-changes", "--listen", "127.0.0.1:8080", "--public-url", Origin + path);
        Wait.Until("the proxy answers", () => Status(Origin) == "403", seen: () => proxy.Output);

        AssertGuarded(address, Origin + path);
    }

    [Fact]
    public void An_unusable_public_URL_is_refused() => Assert.All(
        [("http://net.example.com", 8080), ("net.example.com", 8080), (Origin + "/?a=b", 8080), (Origin + "/a;b", 8080), (Origin, 0)],
        ((string Url, int Port) given) =>
        {
            var result = Node.TryCli("ui", "--listen", $"127.0.0.1:{given.Port}", "--public-url", given.Url);
            Assert.Equal(2, result.Code);
            Assert.Contains($"--public-url '{given.Url}'", result.Error, StringComparison.Ordinal);
        });

    private void AssertGuarded(string address, string expectedBase)
    {
        var jar = $"{_cluster.Directory}/cookies";
        Assert.StartsWith($"{expectedBase}/?token=", address, StringComparison.Ordinal);
        var root = Curl("-c", jar, "-w", "%{redirect_url}", address);
        Assert.StartsWith($"{expectedBase}/", root, StringComparison.Ordinal);
        // The column after the path says that the cookie is for HTTPS only.
        Assert.Contains("/\tTRUE\t", File.ReadAllText(jar), StringComparison.Ordinal);
        Assert.Equal(["200", "403", "403"], [Status("-b", jar, root), Status(root), Status(address)]);
        Assert.Equal(["403", "403", "200"], new[] { "https://other.example.com", "http://net.example.com:8443", Origin }
            .Select(origin => Status("-b", jar, "-H", $"Origin: {origin}", "-d", """["node", "drain", "node1"]""", root + "run")));
    }

    private string Status(params string[] arguments) => Curl(["-o", "/dev/null", "-w", "%{http_code}", .. arguments]);

    private string Curl(params string[] arguments) => Commands.AsRootIn(Node.Netns, "curl",
        ["-s", "--noproxy", "*", "--cacert", $"{_cluster.Directory}/root.crt", "--resolve", "net.example.com:8443:127.0.0.1", .. arguments]).Text;
}
