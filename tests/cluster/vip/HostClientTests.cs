using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using static OverlayNet.TestHarness.Balancing.ServiceCluster;

namespace OverlayNet.ClusterTests.Vip;

/// <summary>A node's own processes use services, whatever containers the node has.</summary>
public sealed class HostClientTests
{
    [Fact]
    public void A_host_without_containers_resolves_and_reaches_services_and_backends_without_an_address_of_the_subnet()
    {
        using var lab = new ServiceCluster();
        foreach (var summary in new[] { "0.0.0.0/1", "10.0.0.0/8" })
            Commands.Run("ip", "-n", lab.Two.Netns, "route", "add", summary, "via", OutsideAddress).Succeeded();
        Wait.Until("the routes are reported", () => lab.Do("node inspect node2").Contains("10.0.0.0/8", StringComparison.Ordinal));
        lab.Do("service create --network app --vip 10.65.0.200 --vip6 fd00:65::200 --port 80 web");
        var backend = lab.Backend("web1", lab.One, "web");
        var host = lab.Two.Netns;
        foreach (var to in new[] { "10.65.0.200:80", "[fd00:65::200]:80", $"{backend.Address}:80", $"[{backend.Address6}]:80" })
            lab.Reaches(host, to, "web1");
        Assert.Contains("mtu 14", Commands.Run("ip", "-n", host, "route", "get", "10.65.0.200").Output, StringComparison.Ordinal);
        Wait.Until("the name resolves", () => Resolve(host, "web.app.overlay.internal") == "10.65.0.200");
        Assert.DoesNotContain("10.65.0.", Commands.Run("ip", "-n", lab.Two.NetworkNamespace("app"), "addr").Succeeded().Output
            .Replace("10.65.0.1/32", "", StringComparison.Ordinal), StringComparison.Ordinal);

        var job = lab.Cluster.Attach("job", lab.Two, "app");
        var held = lab.Open(host, "10.65.0.200:80");
        job.Remove();
        Wait.Until("the node has given up its address", () =>
            Commands.Run("ip", "-n", lab.Two.NetworkNamespace("app"), "link", "show", "node0").Code != 0);
        Assert.Equal("web1", Ask(held)[0]);
        Assert.Equal("web1", lab.Ask(host, "10.65.0.200:80")[0]);
    }

    [Fact]
    public void The_setting_limits_the_networks_and_opens_an_internal_one_only_to_the_host()
    {
        using var lab = new ServiceCluster("host.networks: [secret]");
        lab.Do("network create --internal --subnet 10.66.0.0/24 secret");
        lab.Do("service create --network app --vip 10.65.0.200 --port 80 web");
        lab.Do("service create --network secret --vip 10.66.0.200 --port 80 db");
        lab.Backend("web1", lab.One, "web");
        var db = lab.Backend("db1", lab.One, "db", listen: "0.0.0.0", network: "secret");
        lab.Reaches(lab.Two.Netns, "10.66.0.200:80", "db1");
        lab.Reaches(lab.One.Netns, "10.66.0.200:80", "db1");
        lab.Reaches(lab.One.Netns, "10.65.0.200:80", "web1");
        Assert.Equal("", lab.Ask(lab.Two.Netns, "10.65.0.200:80")[0]);
        Assert.Equal("", Resolve(lab.Two.Netns, "web.app.overlay.internal"));
        db.Exec("ip", "route", "replace", "default", "via", "10.66.0.1").Succeeded();
        Assert.NotEqual(0, db.Exec("ping", "-c", "1", "-W", "1", lab.Two.Address).Code);
    }

    [Fact]
    public void Of_two_overlapping_networks_the_host_reaches_the_one_that_is_listed_first()
    {
        using var lab = new ServiceCluster("host.networks: [all, second, first]");
        foreach (var name in new[] { "first", "second" })
        {
            lab.Do($"network create --allow-overlap --subnet 10.66.0.0/24 {name}");
            lab.Do($"service create --network {name} --vip 10.66.0.200 --port 80 in-{name}");
            lab.Backend($"{name}1", lab.One, $"in-{name}", listen: "0.0.0.0", network: name);
            lab.Reaches(lab.Two.Netns, "10.66.0.200:80", $"{name}1");
        }
        lab.Reaches(lab.One.Netns, "10.66.0.200:80", "second1");
        Assert.All(lab.Cluster.Nodes, node => Assert.Equal("", Resolve(node.Netns, "in-first.first.overlay.internal")));
    }

    [Fact]
    public async Task A_drain_waits_for_a_connection_from_a_host_without_containers()
    {
        using var lab = new ServiceCluster();
        lab.Do("service create --network app --vip 10.65.0.200 --port 80 --drain 600 web");
        lab.Backend("web1", lab.One, "web");
        lab.Reaches(lab.Two.Netns, "10.65.0.200:80", "web1");
        var held = lab.Open(lab.Two.Netns, "10.65.0.200:80");
        lab.Backend("web2", lab.One, "web");

        var drain = Task.Run(() => lab.One.Cli("endpoint", "drain", "web1"));

        Wait.Until("the host's connection is counted", () => Commands.Run("curl", "-s", "--unix-socket", lab.One.Socket,
            "http://localhost/v1/endpoints/web1/drain?wait=0").Output.Contains($"\"{lab.Two.Name}\":1", StringComparison.Ordinal));
        lab.Reaches(lab.Two.Netns, "10.65.0.200:80", "web2");
        Assert.Equal("web1", Ask(held)[0]);
        Assert.False(drain.IsCompleted);
        held.Close(0);
        Assert.Empty((await drain).Error);
    }

    [Fact]
    public void A_hosts_udp_socket_resumes_when_the_node_builds_the_network_again()
    {
        using var lab = new ServiceCluster();
        const string Create = "service create --network app --vip 10.65.0.200 --vip6 fd00:65::200 --port 80/udp log";
        lab.Do("network create other");
        lab.Do("service create --network other idle");
        lab.Do(Create);
        var first = lab.Backend("first", lab.One, "log");
        string[] vips = ["10.65.0.200:80", "[fd00:65::200]:80"];
        Wait.Until("the host has the routes", () => vips.All(to => lab.Ask(lab.Two.Netns, to, udp: true)[0] == "first"));
        var senders = Array.ConvertAll(vips, to => lab.Open(lab.Two.Netns, to, udp: true));
        Array.ForEach(senders, sender => Follows(sender, "first"));

        first.Remove();
        lab.Do("service rm idle");
        lab.Do("service rm --force log");
        Wait.Until("the node has no link to a network",
            () => Commands.Run("ip", "-n", lab.Two.Netns, "-o", "addr", "show", "to", "169.254.64.0/18").Succeeded().Text == "");
        lab.Do(Create);
        lab.Backend("second", lab.One, "log");

        Array.ForEach(senders, sender => Follows(sender, "second"));
    }

    [Fact]
    public void Connections_through_a_node_that_only_publishes_survive_the_end_of_publishing()
    {
        using var lab = new ServiceCluster("host.networks: []");
        lab.Do("service create --network app --port 8080:80 web");
        lab.Backend("web1", lab.One, "web");
        var port = $"{lab.Two.Address}:8080";
        lab.Reaches(lab.Cluster.Outside, port, "web1");
        var held = lab.Open(lab.Cluster.Outside, port);

        foreach (var update in new[] { "--publish-policy local", "--publish-mode host", "--port 80" })
        {
            lab.Do($"service update {update} web");
            lab.Do("service wait web --healthy 1");
            Assert.Equal((update, "web1"), (update, Ask(held)[0]));
        }
        Assert.Equal("", lab.Ask(lab.Cluster.Outside, port)[0]);

        lab.Do("service rm --force web");
        Wait.Until("the node has no link to the network",
            () => Commands.Run("ip", "-n", lab.Two.Netns, "-o", "addr", "show", "to", "169.254.64.0/18").Succeeded().Text == "");
    }
}
