using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Model;

/// <summary>Runs the model-based test of two peered clusters; see docs/develop/internals/model-test.md.</summary>
public sealed class PeeredModelTests(ITestOutputHelper output)
{
    [Fact]
    public void Two_clusters_leak_nothing_and_reach_no_wrong_service() => RunFiftySteps(seed: "1");

    [Fact]
    [Trait("Category", "Soak")]
    public void A_second_seed_leaks_nothing_and_reaches_no_wrong_service() => RunFiftySteps(seed: "2");

    [Fact]
    public void Without_the_guard_the_capture_reads_private_requests()
    {
        var result = ModelProgram.RunPeered(TimeSpan.FromMinutes(15), "--seed", "1", "--steps", "30", "--remove-guard");

        Assert.Equal(1, result.Code);
        Assert.Contains(" remove-guard ", result.Output, StringComparison.Ordinal);
        Assert.Contains("violates \"readable\"", result.Error, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Category", "Soak")]
    public void Half_an_hour_on_a_new_seed_leaks_nothing_and_reaches_no_wrong_service() =>
        output.WriteLine(ModelProgram.RunPeered(TimeSpan.FromMinutes(75), "--duration", "1800", "--min-count", "5", "--quiet")
            .Succeeded().Output);

    private void RunFiftySteps(string seed)
    {
        var printed = ModelProgram.RunPeered(TimeSpan.FromMinutes(15), "--seed", seed, "--steps", "50").Succeeded().Output;

        output.WriteLine(printed);
        Assert.Matches(@"[1-9]\d* encrypted, [1-9]\d* public, 0 readable, 0 missed; probes: [1-9]\d* answers, 0 wrong", printed);
    }
}
