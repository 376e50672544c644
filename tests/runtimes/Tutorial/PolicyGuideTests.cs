using OverlayNet.RuntimeTests.Manual;

namespace OverlayNet.RuntimeTests.Tutorial;

/// <summary>docs/guides/policy.md on the tutorial's shop, under load.</summary>
public sealed class PolicyGuideTests(TutorialCluster cluster, ITestOutputHelper output) : IClassFixture<TutorialCluster>
{
    private const string Guide = "docs/guides/policy.md";

    [Fact]
    public void No_request_fails_while_the_shop_goes_from_open_to_enforced()
    {
        using var hosts = new TypedExample(cluster, "docs/start/tutorial.md", "shop");
        ShopImages.Import(cluster.Hosts);
        hosts.Type("Before you start");
        hosts.Type("Deploy");
        Assert.Equal(0, hosts.Run(1, "docker exec shop-proxy-1 nc -w 5 db 5432").Code);
        using var load = new ShopLoad(hosts, isPooled: true);

        hosts.Type("Record who talks to whom", Guide);
        Request(hosts);
        foreach (var heading in new[] { "Read the record", "Allow what is needed", "Enforce", "Explain a refusal" })
            hosts.Type(heading, Guide);
        // New containers have the same rights, and the file does not mention the policy.
        hosts.Type("Update without downtime");
        Request(hosts);

        var result = Assert.Single(load.Finish());
        output.WriteLine($"{result}");
        Assert.True(result.Errors.Count == 0, $"{result}");
        Assert.All([1, 2, 3], node => Assert.Equal(1, hosts.Run(node, "docker exec shop-proxy-1 nc -w 5 db 5432").Code));
        Assert.Empty(hosts.Output.Finish());
    }

    private static void Request(TypedExample hosts) => hosts.Run(1,
        "curl -fsS --rate 10/s --cacert certs/shop.crt --resolve shop.example.com:443:192.0.2.1 'https://shop.example.com/[1-30]'")
        .Succeeded();
}
