using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Security;

namespace OverlayNet.UnitTests.Daemon.Api;

public sealed class RevokedStreamTests
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    [Fact]
    public async Task A_removed_nodes_watch_ends_with_its_removal()
    {
        await using var f = await ApiFixture.StartAsync();
        using var worker = await f.JoinAsync("worker", 2);
        using var http = f.Node(worker);
        using var watch = new StreamReader(await http.GetStreamAsync("/v1/watch"));
        await watch.ReadLineAsync();

        var removal = await f.Registry.Nodes.RemoveAsync("worker", force: true);
        await f.Registry.Networks.CreateAsync(new NetworkCreateRequest { Name = "made-later" });

        var rest = await watch.ReadToEndAsync().WaitAsync(Timeout);
        Assert.Contains($"\"revision\":{removal.Revision}", rest);
        Assert.DoesNotContain("made-later", rest);
    }

    [Fact]
    public async Task Other_streams_of_a_removed_node_end_too()
    {
        await using var f = await ApiFixture.StartAsync();
        using var worker = await f.JoinAsync("worker", 2);
        using var http = f.Node(worker);
        var path = $"/v1/vip-leases?node={worker.Membership.NodeId}";
        using var leases = new StreamReader(await http.GetStreamAsync(path));

        await f.Registry.Nodes.RemoveAsync("worker", force: true);

        await leases.ReadToEndAsync().WaitAsync(Timeout);
        Assert.Equal(HttpStatusCode.Gone, (await http.GetAsync(path)).StatusCode);
    }

    [Fact]
    public async Task A_demoted_managers_streams_end_and_it_continues_as_a_worker()
    {
        await using var f = await ApiFixture.StartAsync();
        (await f.JoinAsync("second", 2)).Dispose();
        await f.Registry.Nodes.SetRoleAsync("second", NodeRole.Manager);
        using var http = f.Node(f.Identity);
        using var watch = new StreamReader(await http.GetStreamAsync("/v1/watch"));
        using var leases = new StreamReader(await http.GetStreamAsync($"/v1/vip-leases?node={f.Identity.Membership.NodeId}"));

        await f.Registry.Nodes.SetRoleAsync("manager", NodeRole.Worker);

        await Task.WhenAll(watch.ReadToEndAsync(), leases.ReadToEndAsync()).WaitAsync(Timeout);
        Assert.Equal(HttpStatusCode.Forbidden, (await http.GetAsync("/v1/tokens")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await http.GetAsync("/v1/nodes")).StatusCode);
    }

    [Fact]
    public async Task A_removal_names_the_managers_that_would_keep_the_stream_open()
    {
        await using var f = await ApiFixture.StartAsync();
        (await f.JoinAsync("worker", 2)).Dispose();
        await f.Registry.Nodes.RegisterAsync(Registry.RegistryFixture.Node(3) with { Role = NodeRole.Manager, Version = "0.1.0" });

        using var response = await f.Local.DeleteAsync("/v1/nodes/worker?force=true");

        Assert.Contains("restart the daemon on n3", Assert.Single(response.Headers.Warning).Text);
    }

    [Theory]
    [InlineData(NodeRole.Manager, 0, true)]
    [InlineData(NodeRole.Worker, 60, true)]
    [InlineData(NodeRole.Worker, -60, false)]
    public async Task The_warning_about_a_former_manager_ends_with_a_rotation(NodeRole role, int secondsAfterCa, bool warns)
    {
        await using var f = await ApiFixture.StartAsync();
        var node = f.Registry.Current.Nodes.Values.Single() with
        {
            Role = role,
            RoleSinceUnixMs = CertificateAuthority.CreatedAt(f.Identity.Authorities[0]).AddSeconds(secondsAfterCa).ToUnixTimeMilliseconds(),
        };

        Assert.Equal(warns, FormerManager.Warning(node, f.Identity.Authorities)?.Contains("overlaynet ca rotate") == true);
    }
}
