using System.Diagnostics;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.UnitTests.Daemon.Registry;

public sealed class ChangeTagsTests
{
    [Theory]
    [InlineData(RuntimeLabels.DockerEndpoint, "docker")]
    [InlineData(RuntimeLabels.CniContainer, "cni")]
    [InlineData(RuntimeLabels.NetavarkContainer, "cni")]
    [InlineData("zone", "api")]
    public async Task A_span_names_what_attached_the_container(string label, string source)
    {
        await using var fixture = await RegistryFixture.StartAsync();
        await fixture.NetworkAsync();
        var endpoint = await fixture.EndpointAsync("web1");
        using var span = new Activity("test");

        ChangeTags.Describe(span, endpoint with { Labels = new Dictionary<string, string> { [label] = "1" } });

        Assert.Equal(source, span.GetTagItem("discovery.source"));
    }
}
