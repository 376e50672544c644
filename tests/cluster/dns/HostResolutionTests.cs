using System.Collections.Concurrent;
using System.Net;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.Dns.OfficeCluster;

namespace OverlayNet.ClusterTests.Dns;

/// <summary>An outside name resolves in a container as it does on the host, and the cluster's names come first.</summary>
public sealed class HostResolutionTests : IDisposable
{
    private static readonly string[] Libraries = ["glibc", "musl"];
    private readonly OfficeCluster _office = new();

    public void Dispose() => _office.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Host_and_container_agree_while_records_change_and_the_preferred_server_fails_and_returns(int seed)
    {
        var random = new Random(seed);
        var names = Enumerable.Range(0, 12).Select(i => $"n{i}.{(i % 2 == 0 ? "corp" : "public")}.example").ToList();
        var (inside, outside) = (new Zone(), new Zone());
        using var company = _office.Serve(Company, inside.Answer);
        using var fallback = _office.Serve(Public, outside.Answer);
        for (var round = 0; round < 6; round++)
        {
            inside.Change(random, names, network: 1, maxDelay: 700);
            outside.Change(random, names, network: 2, maxDelay: 5);
            inside.IsDead = round == 3;
            Wait.Until("the node knows whether the preferred server is up",
                () => _office.Resolve("glibc", "sentinel.example") == (inside.IsDead ? "203.0.2.1" : "203.0.1.1"));
            // The TTL of the previous round's records.
            Thread.Sleep(1100);

            var seen = names.AsParallel().WithDegreeOfParallelism(4).Select(name =>
            {
                // The host asks last, because glibc does not repeat a lost query to the same server.
                var asked = name.EndsWith(".corp.example", StringComparison.Ordinal) && name[1] < '5' ? name.Split('.')[0] : name;
                return (Name: name, Glibc: _office.Resolve("glibc", asked), Musl: _office.Resolve("musl", asked),
                    Host: _office.Resolve("host", asked), Wanted: (inside.IsDead ? outside : inside).AddressesOf(name));
            }).ToList();

            Assert.All(seen, one => Assert.True(one.Glibc == one.Host && one.Musl == one.Host && one.Host == one.Wanted,
                $"seed {seed}, round {round}: {one}"));
        }
    }

    [Fact]
    public void Cluster_names_come_before_the_hosts_search_list_and_work_without_the_daemon()
    {
        using var company = _office.Serve(Company, question => question.Answer());
        var outside = $"{new IPAddress(ServedQuestion.Address)}";
        Assert.Equal([Web, Db], ((string[])["web", "db"]).Select(name => _office.Client.Exec("dig", "+short", "+noedns", name).Text));
        foreach (var library in Libraries)
        {
            Assert.Equal([outside, outside, outside, outside, outside, _office.Node.Address],
                ((string[])["ldap", "front", "ns", "tasks", "web.corp.example", "node1"]).Select(name => _office.Resolve(library, name)));
        }

        // As in a podman container, or on a host with a higher ndots.
        Assert.StartsWith(Db, _office.Client.Exec("env", "RES_OPTIONS=ndots:3", "getent", "ahosts", "db.back").Text,
            StringComparison.Ordinal);
        var nslookup = _office.Client.Exec("busybox", "nslookup", "-type=a", "db").Succeeded().Lines;
        Assert.Equal([$"Address: {Db}"], nslookup.Where(line => line.StartsWith("Address: ", StringComparison.Ordinal)).Distinct());

        _office.Node.Stop();
        // A query that the kernel leaves unanswered would be sent again, or sent to another server.
        var before = Sent();
        Assert.All(Libraries, library => Assert.Equal([Web, Db], ((string[])["web", "db"]).Select(name => _office.Resolve(library, name))));
        // musl asks both networks' servers at once.
        Assert.Equal(2 * (2 + 4), Sent() - before);

        int Sent() => int.Parse(_office.Client.Exec("grep", "^Udp: [0-9]", "/proc/net/snmp").Text.Split(' ')[4], null);
    }

    [Fact]
    public void No_network_takes_a_name_servers_address_and_the_loss_of_all_servers_is_an_error()
    {
        Assert.Equal("10.96.1.0/24", (string?)_office.Node.CliJson("network", "create", "auto")["subnet4"]);
        var refused = _office.Node.TryCli("network", "create", "--subnet", "10.96.0.0/24", "taken");
        Assert.Equal(2, refused.Code);
        Assert.Contains($"{Company}, a name server of node 'node1'", refused.Error, StringComparison.Ordinal);

        Wait.Until("status shows the outage", () => !(bool)DnsPart()["ok"]!);
        Assert.Contains($"{Public}:53 does not answer", (string)DnsPart()["lastError"]!, StringComparison.Ordinal);
        var findings = JsonNode.Parse(_office.Node.TryCli("doctor", "--json").Output)!["findings"]!.AsArray()
            .Where(finding => ((string)finding!["check"]!).StartsWith("dns.", StringComparison.Ordinal)).ToList();
        Assert.Equal(["dns.upstream error"],
            findings.Select(finding => $"{finding!["check"]} {finding["severity"]}").Distinct().Order(StringComparer.Ordinal));

        using var fallback = _office.Serve(Public, question => question.Answer());
        Wait.Until("the outage ends", () => (bool)DnsPart()["ok"]!);

        JsonNode DnsPart() => _office.Node.Status()["parts"]!.AsArray().Single(part => (string?)part!["name"] == "dns")!;
    }

    [Theory]
    [InlineData("10.73.0.200", "10.73.0.201", "--ip")]
    [InlineData("fd73::c8", "fd73::c9", "--ip6")]
    public void A_later_name_server_inside_a_subnet_is_reached_outside_until_a_container_has_its_address(string server, string neighbour,
        string option)
    {
        var network = server.Contains(':') ? "six" : "front";
        if (network == "six")
        {
            _office.Node.Cli("network", "create", "--subnet6", "fd73::/64", network);
            _office.Client.Attach(network);
        }
        Commands.Run("ip", "-n", _office.Cluster.Outside, "address", "add", server, "dev", "lo").Succeeded();
        using var outside = _office.Serve(server, question => question.From([IPAddress.Parse("203.0.1.1")]));
        _office.Cluster.Attach("next", _office.Node, network, null, option, neighbour);

        File.WriteAllText(_office.ResolvConf, $"nameserver {server}\noptions timeout:1 attempts:1\n");

        Wait.Until("the host reaches the server", () => _office.Resolve("host", "first.example") == "203.0.1.1",
            seen: () => Commands.In(_office.Node.Netns, "ip", "route", "get", server).Text);
        Assert.All(Libraries, library => Assert.Equal("203.0.1.1", _office.Resolve(library, $"{library}.example")));
        // As Docker's resolver asks.
        Assert.Equal("203.0.1.1", _office.Client.Exec("dig", "+short", "+tries=1", $"@{server}", "direct.example").Text);
        Commands.In(_office.Node.Netns, "ping", "-c1", "-W2", neighbour).Succeeded();
        Assert.DoesNotContain(JsonNode.Parse(_office.Node.TryCli("doctor", "--json").Output)!["findings"]!.AsArray(),
            finding => (string?)finding!["severity"] == "error");

        var inside = _office.Cluster.Attach("dns", _office.Node, network, null, option, server);
        using var own = new MisbehavingServer(inside.Netns, IPAddress.Parse(server), question => question.From([new([203, 0, 2, 1])]));
        Assert.Equal(("203.0.2.1", "203.0.2.1"), (_office.Resolve("host", "second.example"), _office.Resolve("glibc", "third.example")));
    }

    [Theory]
    [InlineData("10.73.0.1")]
    [InlineData("10.75.0.200")]
    public void A_later_name_server_may_have_a_gateways_address_or_be_in_an_internal_subnet(string server)
    {
        _office.Node.Cli("network", "create", "--internal", "--subnet", "10.75.0.0/24", "private");
        _office.Client.Attach("private");
        Commands.Run("ip", "-n", _office.Cluster.Outside, "address", "add", server, "dev", "lo").Succeeded();
        using var outside = _office.Serve(server, question => question.From([IPAddress.Parse("203.0.1.1")]));

        File.WriteAllText(_office.ResolvConf, $"nameserver {server}\noptions timeout:1 attempts:1\n");

        // Docker's resolver asks from the container.
        Wait.Until("the container reaches the server",
            () => _office.Client.Exec("dig", "+short", "+tries=1", "+time=1", $"@{server}", "direct.example").Text == "203.0.1.1");
        Wait.Until("the node uses it", () => _office.Resolve("glibc", "first.example") == "203.0.1.1");
        Assert.Equal(("203.0.1.1", Web), (_office.Resolve("host", "second.example"), _office.Resolve("musl", "web")));
    }

    /// <summary>A server's records, each with a delay. It loses the first query for two of its names after each change.</summary>
    private sealed class Zone
    {
        private readonly ConcurrentDictionary<string, (IPAddress[] Addresses, int Delay)> _records = new(StringComparer.OrdinalIgnoreCase);
        private readonly ConcurrentDictionary<string, bool> _toLose = new(StringComparer.OrdinalIgnoreCase);

        public bool IsDead { get; set; }

        public void Change(Random random, List<string> names, byte network, int maxDelay)
        {
            _records.Clear();
            _toLose.Clear();
            _records["sentinel.example"] = ([new([203, 0, network, 1])], 0);
            foreach (var name in names.Where(_ => random.Next(4) > 0))
                _records[name] = ([.. Enumerable.Range(0, random.Next(1, 4))
                    .Select(_ => new IPAddress([203, 0, network, (byte)random.Next(256)]))],
                    random.Next(maxDelay));
            for (var i = 0; i < 2; i++)
                _toLose[names[random.Next(names.Count)]] = true;
        }

        public string AddressesOf(string name) => string.Join(' ', (_records.GetValueOrDefault(name).Addresses ?? [])
            .Select(address => $"{address}").Distinct().Order(StringComparer.Ordinal));

        public ServedAnswer Answer(ServedQuestion question)
        {
            var (addresses, delay) = _records.GetValueOrDefault(question.Name);
            return IsDead || _toLose.TryRemove(question.Name, out _)
                ? ServedAnswer.Silence
                : new(question.From(addresses), TimeSpan.FromMilliseconds(delay));
        }
    }
}
