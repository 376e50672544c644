using OverlayNet.RuntimeTests.Docker;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Trixie;

/// <summary>Several networks with Docker 26, or 28 with OVERLAYNET_DEBIAN=testing, which has further options.</summary>
[Trait("Category", "Soak")]
public sealed class NewerDockerNetworksTests : DockerNetworksScenarios, IClassFixture<NewerDockerCluster>
{
    private readonly NewerDockerCluster _cluster;

    public NewerDockerNetworksTests(NewerDockerCluster cluster)
        : base(cluster) => _cluster = cluster;

    private DockerHost Host => _cluster.Hosts[0];

    [Fact(Skip = "needs OVERLAYNET_DEBIAN=testing", SkipUnless = nameof(HasDocker28))]
    public void The_highest_gw_priority_gets_the_default_route_and_connections_go_on()
    {
        _cluster.CreateNetwork("z-preferred", "--subnet", "10.87.0.0/24");
        Host.Run("network", "create", "--subnet", "10.87.1.0/24", "g-bridge");
        Host.Run("network", "create", "--subnet", "10.87.2.0/24", "h-bridge");
        Echo("ranked", "--network", "g-bridge");
        // The host reaches the container through the bridge, from an address that only the default route covers.
        using var open = EchoConnection.Open(Host.Node.Netns, Host.Address("ranked", "g-bridge"), 443, Host.Node.Address);

        Post("networks/z-preferred/connect", """{"Container":"ranked","EndpointConfig":{"GwPriority":5}}""");
        AwaitGateways("ranked", "10.87.0.1");
        open.AssertAlive();

        Post("networks/h-bridge/connect", """{"Container":"ranked","EndpointConfig":{"GwPriority":9}}""");
        AwaitGateways("ranked", "10.87.2.1");

        Host.Run("network", "disconnect", "h-bridge", "ranked");
        AwaitGateways("ranked", "10.87.0.1");
        Host.Run("restart", "-t", "0", "ranked");
        AwaitGateways("ranked", "10.87.0.1");
    }

    [Fact(Skip = "needs OVERLAYNET_DEBIAN=testing", SkipUnless = nameof(HasDocker28))]
    public void A_network_without_IPv4_is_refused_with_a_remedy()
    {
        Assert.Contains("omit --ipv4=false", Post("networks/create", """
            {"Name":"no-four","Driver":"overlaynet","EnableIPv4":false,"EnableIPv6":true,
             "IPAM":{"Driver":"overlaynet","Config":[{"Subnet":"fd82::/64"}]}}
            """), StringComparison.Ordinal);
    }

    public static bool HasDocker28 => Environment.GetEnvironmentVariable("OVERLAYNET_DEBIAN") == "testing";

    /// <summary>This machine's client does not have the newer options.</summary>
    private string Post(string path, string body) => Commands.Run("curl", "-s", "--unix-socket", Host.Socket, "-H",
        "Content-Type: application/json", "-d", body, $"http://docker/{path}").Succeeded().Output;
}
