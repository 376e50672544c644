using OverlayNet.RuntimeTests.Docker;
using OverlayNet.RuntimeTests.Manual;
using OverlayNet.RuntimeTests.Tutorial;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Https;

/// <summary>docs/guides/https.md with real Traefik, Pebble, dockerd and Compose, under load.</summary>
public sealed class HttpsGuideTests(TutorialCluster docker, ITestOutputHelper output) : IClassFixture<TutorialCluster>, IDisposable
{
    private const string FloatingVip = "192.0.2.100", Client = "192.0.2.254";
    private static readonly string[] Sites = ["blog", "shop"];
    private readonly AcmeServer _acme = new(docker.Cluster);

    private IEnumerable<DockerHost> Edge => docker.Hosts.Skip(1);

    private DockerHost Holder => Edge.Single(host => Commands.In(host.Node.Netns, "ip", "-4", "address").Output.Contains(FloatingVip));

    public void Dispose() => _acme.Dispose();

    [Fact]
    public void Two_projects_get_certificates_and_survive_an_update_maintenance_and_a_power_cut()
    {
        using var guide = new TypedExample(docker, "docs/guides/https.md", "https");
        HttpsImages.Import(docker.Hosts, Edge, _acme);
        File.WriteAllLines($"{guide.Folder}/proxy/.env", HttpsImages.Settings);
        guide.Type("Deploy Traefik");
        guide.Type("Deploy an application");
        CommandResult DeployCopy(string edit) => guide.Run(1,
            $"mkdir -p shop && sed '{edit}' blog/compose.yaml >shop/compose.yaml && overlaynet compose up -f shop/compose.yaml");
        Assert.Matches("(?s)exit code 2.*both define traefik.http", DeployCopy("s/^name: blog/name: shop/").ToString());
        DeployCopy("s/blog/shop/g").Succeeded();

        foreach (var (host, site) in Edge.SelectMany(_ => Sites, (host, site) => (host, site)))
        {
            Wait.Until($"{host.Node.Name} has the certificate of {site}",
                () => host.Exec("proxy-traefik-1", "grep", "-c", $"{site}.example.com", "/acme/acme.json").Code == 0,
                TimeSpan.FromMinutes(2), () => host.TryRun("logs", "proxy-traefik-1") + _acme.Log);
        }
        Array.ForEach(Sites, site => AwaitBackends(site, "1", 3));

        WithoutFailures("a rolling update", () =>
        {
            guide.Type("Update the application");
            AwaitBackends("blog", "2", 3);
        });

        var holder = Holder;
        WithoutFailures("maintenance of the holder", () =>
        {
            docker.Manager.Cli("node", "drain", holder.Node.Name);
            AwaitBackends("blog", "2", 2);
            PowerSwitch.ShutDown(holder);
            PowerSwitch.Boot(holder);
            Wait.Until("its Traefik runs", () => holder.Run("ps", "--filter", "health=healthy").Output.Contains("proxy-traefik-1"));
            docker.Manager.Cli("node", "activate", holder.Node.Name);
            AwaitBackends("blog", "2", 3);
        });
        guide.Type("Maintain a host");
        AwaitBackends("blog", "2", 3);

        holder = Holder;
        Commands.In(holder.Node.Netns, "ip", "link", "set", "eth0", "down").Succeeded();
        var took = Wait.Until("HTTPS works again", () => Get("blog", 1, seconds: "0.5").Count == 1);
        Latency.Report(output, "HTTPS worked again after the holder was cut off", took, 10);
        Array.ForEach(Sites, site => AwaitBackends(site, site == "blog" ? "2" : "1", 2));
        Assert.Empty(guide.Output.Finish());
    }

    /// <summary>Every request succeeds with a valid certificate, and the backends see the client's address.</summary>
    private void AwaitBackends(string site, string version, int count)
    {
        const int Requests = 12;
        List<string[]> answers = [];
        Wait.Until($"{count} backends answer as {site} {version}", () => (answers = Get(site, Requests)).Count == Requests
            && answers.TrueForAll(answer => answer[0] == $"{site} {version}") && answers.DistinctBy(answer => answer[1]).Count() == count,
            TimeSpan.FromMinutes(1), () => string.Join('\n', answers.Select(answer => string.Join(' ', answer))));
        Assert.All(answers, answer => Assert.Equal(Client, answer[2]));
    }

    /// <returns>Of each request that succeeded: the application's name, its host name and the client that it saw.</returns>
    private List<string[]> Get(string site, int count, string seconds = "3") =>
    [
        .. Commands.AsRootIn(docker.Cluster.Outside, "curl", "-sf", "--fail-early", "-m", seconds, "--noproxy", "*", "--cacert", _acme.Root,
            "--resolve", $"{site}.example.com:443:{FloatingVip}", $"https://{site}.example.com/?[1-{count}]").Lines
            .Select(line => line.Split('|')),
    ];

    private void WithoutFailures(string what, Action change)
    {
        using var load = new HttpsLoad(docker.Cluster, FloatingVip, "blog.example.com", _acme.Root);
        change();
        var (answers, errors) = load.Finish();
        output.WriteLine($"{what}: {errors.Count} of {answers.Count + errors.Count} requests failed");
        Assert.Empty(errors);
    }
}
