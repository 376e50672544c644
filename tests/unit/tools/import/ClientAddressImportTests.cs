using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Tools.Import;

/// <summary>An import keeps the client's address for the services that it creates, if every node can.</summary>
public sealed class ClientAddressImportTests : ImportFixture
{
    protected override string[] Features => [NewCapabilities.AllPortsFeature, ClientAddresses.Feature];

    private Service Web => Assert.Single(Registry.Current.Services.Values);

    [Fact]
    public async Task A_new_service_keeps_it_and_an_existing_one_stays_as_it_is()
    {
        await Apply((await Import(Project())).Output);
        Assert.True(Web.KeepClientAddress);
        await Apply((await Import(Project())).Output);
        Assert.True(Web.KeepClientAddress);

        await Apply((await Import(Project(", x-overlaynet: {keep-client-address: false}"))).Output);
        await Apply((await Import(Project())).Output);

        Assert.False(Web.KeepClientAddress);
    }

    [Fact]
    public async Task With_a_node_that_cannot_the_import_warns_and_the_option_is_refused()
    {
        await Registry.Nodes.RegisterAsync(
            RegistryFixture.Node(9) with { Version = "0.1.0", Features = [NewCapabilities.AllPortsFeature] });

        var (output, notes) = await Import(Project());

        await Apply(output);
        Assert.False(Web.KeepClientAddress);
        Assert.Contains("a node's address instead of the client's address", notes, StringComparison.Ordinal);
        var refusal = await Assert.ThrowsAsync<RegistryException>(
            () => Registry.Services.UpdateAsync("web", null, new ServiceUpdateRequest { KeepClientAddress = true }));
        Assert.Equal(("node-too-old", "keepClientAddress"), (refusal.Error.Code, refusal.Error.Field));
    }

    [Theory]
    [InlineData("{}", true)]
    [InlineData("{internal: true}", false)]
    public async Task A_UDP_server_that_may_answer_through_another_network_gets_a_note(string second, bool hasNote)
    {
        var file = Write("compose.yaml",
            $"services: {{dns: {{ports: ['5353:53/udp'], networks: [a, b]}}}}\nnetworks: {{a: {{}}, b: {second}}}");

        Assert.Equal(hasNote, (await Import("compose", "-p", "shop", file)).Notes.Contains("its UDP clients", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("", "scheduler wlc (keepalived's default) cannot count the connections of real servers, so wrr")]
    [InlineData("lb_algo lc\npersistence_timeout 60", "scheduler lc cannot count the connections of real servers, so mh")]
    public async Task Keepaliveds_counting_schedulers_get_a_note(string settings, string note) => Assert.Contains(note,
        (await Import("keepalived", Write("k.conf", $"virtual_server 192.0.2.100 80 {{\n{settings}\nreal_server 192.0.2.31 80 {{\n}}\n}}")))
            .Notes, StringComparison.Ordinal);

    private string[] Project(string more = "") =>
        ["compose", Write("compose.yaml", $"name: shop\nservices: {{web: {{ports: ['8080:80']{more}}}}}")];
}
