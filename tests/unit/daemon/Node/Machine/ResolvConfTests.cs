using System.Net;
using OverlayNet.Daemon.Machine;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Machine;

public sealed class ResolvConfTests : IDisposable
{
    private readonly TempDirectory _directory = new();

    private string Own => Path.Combine(_directory.Path, "web");

    private string File => Path.Combine(Own, "resolv.conf");

    [Theory]
    [InlineData("# written by overlaynetd\n", 0b110_100_100)]
    [InlineData("nameserver 192.0.2.53\n", 0b110_000_000)]
    public void Only_our_own_private_files_are_made_readable(string content, int mode)
    {
        Write(content);
        System.IO.File.SetUnixFileMode(File, (UnixFileMode)0b110_000_000);
        Directory.CreateDirectory(_directory.File("without-a-file"));

        ResolvConf.RepairModes(_directory.Path);

        Assert.Equal((UnixFileMode)mode, System.IO.File.GetUnixFileMode(File));
    }

    [Fact]
    public void Removing_takes_the_file_and_the_directory_it_leaves_empty()
    {
        Write("# written by overlaynetd\nnameserver 10.96.0.1\n");

        ResolvConf.RemoveFile(File);

        Assert.False(Directory.Exists(Own));
    }

    [Fact]
    public void Other_peoples_files_stay()
    {
        Write("nameserver 192.0.2.53\n");

        ResolvConf.RemoveFile(File);

        Assert.True(System.IO.File.Exists(File));
    }

    [Fact]
    public void What_somebody_else_has_removed_is_no_error()
    {
        ResolvConf.RemoveFile(File);
        Directory.CreateDirectory(Own);
        ResolvConf.RemoveFile(File);
    }

    [Fact]
    public void The_file_follows_the_namespaces_networks_and_goes_with_the_last()
    {
        var back = Network("othernetwork", "back", 4098) with { Gateway4 = IPAddress.Parse("10.97.0.1"), Gateway6 = null };
        var (first, second, other) = (Endpoint("e1", NodeA, 11, netns: "/run/netns/web"),
            Endpoint("e2", NodeA, 12, network: back.Id, service: null, netns: "/var/run/netns/web"), Endpoint("e3", NodeA, 13));
        var snapshot = With([first, second, other], networks: [Network(), back]);
        ResolvConf.Write(second.Netns, [first, second, other], snapshot, new([]), _directory.Path);
        Assert.Contains($"search {Network().Name}.{snapshot.ClusterDomain} back.{snapshot.ClusterDomain}", System.IO.File.ReadLines(File));

        ResolvConf.Release(first.Id, first.Netns, [second, other], snapshot, _directory.Path);
        Assert.Equal(["nameserver 10.97.0.1", $"search back.{snapshot.ClusterDomain}"], System.IO.File.ReadAllLines(File)[1..3]);

        ResolvConf.Release(second.Id, second.Netns, [other], snapshot, _directory.Path);
        Assert.False(Directory.Exists(Own));
    }

    [Fact]
    public void The_hosts_search_domains_come_last_and_stay_when_a_network_is_left()
    {
        var (first, second) = (Endpoint("e1", NodeA, 11, netns: "/run/netns/web"),
            Endpoint("e2", NodeA, 12, network: "othernetwork", service: null, netns: "/run/netns/web"));
        var snapshot = With([first, second], networks: [Network(), Network("othernetwork", "back", 4098)]);
        ResolvConf.Write(second.Netns, [first, second], snapshot, new(["corp.example", "other.overlay.internal"], 2), _directory.Path);
        ResolvConf.Release(first.Id, first.Netns, [second], snapshot, _directory.Path);

        Assert.Contains("search any-net.overlay.internal back.overlay.internal corp.example", System.IO.File.ReadLines(File));
        Assert.Contains(ResolverOptions.Line("ndots:2"), System.IO.File.ReadLines(File));
    }

    [Fact]
    public void A_search_line_that_musl_would_ignore_loses_networks_first()
    {
        var domains = SearchList.Of(Enumerable.Range(0, 30).Select(i => $"net{i}"), "overlay.internal", new(["corp.example"])).Domains;

        Assert.InRange($"search {string.Join(' ', domains)}\n".Length, 230, 255);
        Assert.Equal(["any-net.overlay.internal", "net0.overlay.internal", "corp.example"], [domains[0], domains[1], domains[^1]]);
    }

    [Fact]
    public void Host_domains_that_do_not_fit_are_on_a_second_line_that_musl_skips()
    {
        List<string> domains = [.. Enumerable.Range(1, 7).Select(i => $"department-number-{i}.emea.example"), "corp.example"];
        var endpoint = Endpoint("e1", NodeA, 11, netns: "/run/netns/web");

        ResolvConf.Write(endpoint.Netns, [endpoint], With([endpoint]), new(domains), _directory.Path);

        var lines = System.IO.File.ReadLines(File).Where(line => line.StartsWith("search ", StringComparison.Ordinal)).ToList();
        Assert.Equal([true, false], lines.Select(line => line.Length < 255));
        Assert.Equal(["search", "any-net.overlay.internal", .. domains], lines[1].Split(' '));
        Assert.Equal(domains[^2..], SearchList.Of([], "overlay.internal", new(domains)).Omitted);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void The_lists_that_podman_joins_fit_the_line_in_any_order(int count)
    {
        var host = new OverlayNet.Dns.HostSearch(["eu-west-1.compute.internal", "corp.example"]);
        var lists = Enumerable.Range(1, count).Select(attached =>
            SearchList.ToBeJoined([.. Enumerable.Range(0, attached).Reverse().Select(i => $"net{i}")], "overlay.internal", host).Domains)
            .ToList();

        Assert.InRange($"search {string.Join(' ', lists.SelectMany(list => list).Concat(host.Domains))}\n".Length, 0, 255);
        Assert.All(lists, list => Assert.Equal("any-net.overlay.internal", list[0]));
    }

    public void Dispose() => _directory.Dispose();

    private void Write(string text)
    {
        Directory.CreateDirectory(Own);
        System.IO.File.WriteAllText(File, text);
    }
}
