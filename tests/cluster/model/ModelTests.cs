using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Model;

/// <summary>Runs the model-based test in tests/model; see docs/develop/internals/model-test.md.</summary>
public sealed class ModelTests(ITestOutputHelper output)
{
    private static readonly string Tests = Path.Combine(Tree.Root, "tests");

    [Fact]
    public void The_generator_and_the_reducer_pass_their_own_tests() =>
        Commands.Run(TimeSpan.FromMinutes(5), "python3", "-B", "-m", "unittest", "discover", "--start-directory",
            Path.Combine(Tests, "model"), "--top-level-directory", Tests).Succeeded();

    [Fact]
    public void Short_sequences_with_every_operation_agree_with_the_model() =>
        Run(TimeSpan.FromMinutes(10), "--seed", "37", "--seed", "345", "--seed", "449", "--steps", "40", "--min-count", "1");

    [Fact]
    public void Sequences_with_every_Docker_operation_agree_with_the_model()
    {
        var steps = Run(TimeSpan.FromMinutes(15), "--profile", "docker", "--seed", "1", "--seed", "2", "--steps", "60");
        string[] operations =
            ["run", "connect", "restart", "restart-without-manager", "pause", "unpause", "stop-signal", "reload-signal", "network-prune"];
        Assert.All(operations, operation => Assert.Contains($" docker-{operation} ", steps, StringComparison.Ordinal));
    }

    [Fact]
    public void A_sequence_with_every_floating_VIP_operation_agrees_with_the_model()
    {
        var steps = Run(TimeSpan.FromMinutes(10), "--floating-vips", "--seed", "47", "--steps", "50");
        string[] operations = ["create", "create-plain", "remove", "priorities", "convert", "unicast", "check-fails", "check-passes"];
        Assert.All(operations, operation => Assert.Contains($" floating-{operation} ", steps, StringComparison.Ordinal));
    }

    /// <summary>Both seeds have daemon restarts and a backend on two networks, and the first a failover.</summary>
    [Theory]
    [InlineData("458", "--floating-vips")]
    [InlineData("814", "--profile=docker")]
    public void Backends_see_the_source_address_that_the_model_expects(string seed, string option) => Assert.Contains("keep=true",
        Run(TimeSpan.FromMinutes(15), [option, .. ClientAddress, "--seed", seed, "--steps", "50"]), StringComparison.OrdinalIgnoreCase);

    [Fact]
    public void Docker_backends_on_two_networks_see_the_client_through_restarts_and_failovers() => Assert.Contains(
        "PASSED: replay, 23 steps", ModelProgram.Replay(TimeSpan.FromMinutes(15), "client-address", "--profile=docker").Succeeded().Output,
        StringComparison.Ordinal);

    [Fact]
    [Trait("Category", "Soak")]
    public void Half_an_hour_with_floating_VIPs_agrees_with_the_model() =>
        Run(TimeSpan.FromMinutes(45), [.. ClientAddress, "--floating-vips", "--duration", "1800", "--min-count", "5", "--quiet"]);

    [Fact]
    public void Fixed_egress_and_multicast_agree_with_the_model() => Assert.Contains("PASSED: replay, 17 steps",
        ModelProgram.Replay(TimeSpan.FromMinutes(10), "egress").Succeeded().Output, StringComparison.Ordinal);

    [Fact]
    public void A_sequence_with_every_policy_operation_agrees_with_the_model()
    {
        var steps = Run(TimeSpan.FromMinutes(10), "--policy", "--seed", "1", "--steps", "50");
        Assert.All(["allow", "remove", "ingress", "egress"], operation =>
            Assert.Contains($" policy-{operation} ", steps, StringComparison.Ordinal));
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Half_an_hour_with_policies_agrees_with_the_model() =>
        Run(TimeSpan.FromMinutes(45), "--policy", "--duration", "1800", "--min-count", "5", "--quiet");

    [Fact]
    public void Clients_that_can_reach_some_backend_get_only_answers_during_partitions_of_the_overlay()
    {
        var steps = Run(TimeSpan.FromMinutes(10), [.. Partitions, "--seed", "59", "--steps", "42"]);
        Assert.All(["partition", "partition-without-quorum"], name => Assert.Contains($" {name} ", steps, StringComparison.Ordinal));
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Half_an_hour_with_partitions_of_the_overlay_agrees_with_the_model() =>
        Run(TimeSpan.FromMinutes(45), [.. Partitions, "--duration", "1800", "--min-count", "5", "--quiet"]);

    [Fact]
    public void A_longer_sequence_agrees_with_the_model() => RunLonger("14");

    [Theory]
    [Trait("Category", "Soak")]
    [InlineData("15")]
    [InlineData("16")]
    [InlineData("17")]
    public void Further_longer_sequences_agree_with_the_model(string seed) => RunLonger(seed);

    [Fact]
    [Trait("Category", "Soak")]
    public void Half_an_hour_on_a_new_seed_agrees_with_the_model() =>
        Run(TimeSpan.FromMinutes(45), "--duration", "1800", "--min-count", "5", "--quiet");

    [Fact]
    [Trait("Category", "Soak")]
    public void Half_an_hour_with_Docker_agrees_with_the_model() =>
        Run(TimeSpan.FromMinutes(45), [.. ClientAddress, "--profile", "docker", "--duration", "1800", "--min-count", "5", "--quiet"]);

    [Theory]
    [Trait("Category", "Soak")]
    [InlineData("1")]
    [InlineData("3")]
    public void Half_an_hour_of_outages_rollbacks_and_restores_agrees_with_the_model(string managers) =>
        Run(TimeSpan.FromMinutes(75), "--lifecycle", managers, "--duration", "1800", "--min-count", "5", "--quiet");

    private static string[] Partitions => ["--enable", "partition", "--enable", "partition-without-quorum"];

    private static string[] ClientAddress => ["--enable", "service-client-address"];

    private void RunLonger(string seed) => Run(TimeSpan.FromMinutes(10), "--seed", seed, "--steps", "80");

    private string Run(TimeSpan timeout, params string[] arguments)
    {
        var printed = ModelProgram.Run(timeout, arguments).Succeeded().Output;
        output.WriteLine(printed);
        return printed;
    }
}
