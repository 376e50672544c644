using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;
using static OverlayNet.RuntimeTests.Docker.DockerDnsCluster;
using static OverlayNet.TestHarness.Runtimes.NameServers;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>Docker containers without a <c>dns</c> setting in daemon.json. Each test has a network with a service <c>api</c>.</summary>
public abstract class DockerDnsScenarios : IDisposable
{
    private static int _count;
    private readonly DockerDnsCluster _cluster;
    private readonly DockerHost _host;
    private readonly BackgroundProcess _upstream;
    private readonly string _network = $"dns{Cluster.Number(Interlocked.Increment(ref _count))}";
    private readonly string _vip;

    protected DockerDnsScenarios(DockerDnsCluster cluster)
    {
        (_cluster, _host) = (cluster, cluster.Hosts[1]);
        cluster.CreateNetwork(_network);
        _vip = CreateService(_network, "api");
        _upstream = NameServer(cluster.Cluster.Outside, Cluster.OutsideAddress, PublicAnswer);
    }

    [Fact]
    public void A_service_name_resolves_to_the_service_although_local_backends_have_it_as_alias_or_name()
    {
        Start("replica", "--network-alias", "api", "--label", "overlaynet.service=api");
        Start("api", "--label", "overlaynet.service=api");
        Start("client");
        _host.Run("run", "-d", "--name", "glibc", "--network", _network, Images.Debian, "sleep", "1d");
        Wait.Until("both are backends", () => Dig("client", "tasks.api").Count == 2);

        Assert.Equal([_vip], _host.Exec("client", "resolve", "api").Lines);
        Assert.Equal([_vip], _host.Exec("glibc", "getent", "ahostsv4", "api").Lines.Select(line => line.Split(' ')[0]).Distinct());
        Assert.Equal([$"Address: {_vip}"],
            _host.Exec("client", "nslookup", "api").Lines.Where(line => line.StartsWith("Address: ", StringComparison.Ordinal)));
        Assert.Equal([_vip], Dig("client", "+tcp", "api"));
        Assert.Equal([_vip], Dig("replica", $"api.{_network}"));
        Assert.Equal([_vip], _host.Run("run", "--rm", "--network", _network, "--network-alias", "api", Images.Busybox, "resolve", "api")
            .Lines);
    }

    [Fact]
    public void BusyBoxs_nslookup_finds_a_service_with_any_search_list_and_other_programs_get_the_outside_name()
    {
        string[] options = ["run", "--rm", "--network", _network, "--dns-search", "corp.example", "--dns-search", "no.test",
            Images.Busybox];

        Assert.Equal([$"Address: {_vip}"], _host.Run([.. options, "nslookup", "api"]).Lines
            .Where(line => line.StartsWith("Address: ", StringComparison.Ordinal)).Distinct());
        Assert.Equal([PublicAnswer], _host.Run([.. options, "resolve", "api.corp.example"]).Lines);
        Assert.NotEqual(0, _host.TryRun([.. options, "resolve", "api.no.test"]).Code);
    }

    [Fact]
    public void A_containers_host_name_has_its_IPv4_address_from_the_first_command_on()
    {
        var lines = _host.Run("run", "--rm", "--read-only", "--network", _network, "--hostname", "own", Images.Busybox, "sh", "-c",
            "awk '$2 == \"own\" { print $1 }' /etc/hosts; ip -4 -o addr show eth0 | awk -F '[ /]+' '{ print $4 }'").Lines;

        Assert.Equal([lines[^1], lines[^1]], lines);
    }

    [Fact]
    public void The_hosts_file_has_no_mapped_address_after_a_connect_and_loses_it_as_for_a_bridge()
    {
        Start("client", "--hostname", "own");
        var (overlay, bridge) = ($"{_network}-more", $"{_network}-bridge");
        _cluster.CreateNetwork(overlay);
        _host.Run("network", "create", bridge);

        Assert.Equal(Listed(bridge), Listed(overlay));

        // Docker's releases differ in whether they add and remove the line.
        (bool Connected, bool Disconnected) Listed(string network)
        {
            _host.Run("network", "connect", network, "client");
            var address = _host.Address("client", network);
            var connected = Addresses().Contains(address);
            _host.Run("network", "disconnect", network, "client");
            return (connected, Addresses().Any(listed => listed.EndsWith(address, StringComparison.Ordinal)));
        }

        IEnumerable<string> Addresses() => _host.Exec("client", "awk", "{ print $1 }", "/etc/hosts").Lines;
    }

    [Fact]
    public void A_containers_first_command_finds_its_full_name()
    {
        foreach (var (name, domain) in ((string, string)[])[("one", _network), ("two", $"{_network}.dc1"), ("three", "any-net")])
            Assert.Single(_host.Run("run", "--rm", "--name", name, "--network", _network, Images.Busybox, "resolve",
                $"{name}.{domain}.overlay.internal").Lines);
    }

    [Fact]
    public void A_containers_first_command_finds_its_reverse_name()
    {
        var found = _host.Run("run", "--rm", "--name", "member", "--network", _network, Images.Busybox, "sh", "-c",
            "exec nslookup $(busybox hostname -i)");

        Assert.Contains($"name = member.{_network}", found.Output, StringComparison.Ordinal);
    }

    [Fact]
    public void An_alias_does_not_hide_its_domains_mail_servers()
    {
        Start("proxy", "--network-alias", MailDomain);
        WithHostNameServer(Cluster.OutsideAddress, () => Start("client"));

        Assert.Equal([_host.Address("proxy", _network)], Dig("client", MailDomain));
        Assert.Equal(["1 mail.example."], Dig("client", MailDomain, "MX"));
    }

    [Fact]
    public void Bridge_neighbours_and_a_containers_own_name_servers_keep_working()
    {
        using var own = NameServer(_cluster.Cluster.Outside, PrivateServer, PrivateAnswer);
        Start("plain");
        Start("custom", "--dns", PrivateServer, "--dns-search", "corp.example");
        var neighbour = AddBridgeNeighbour("custom", "--network-alias", "node1");

        foreach (var transport in (string[])["+notcp", "+tcp"])
        {
            Assert.Equal([PublicAnswer], Dig("plain", transport, "www.example"));
            Assert.Equal([PrivateAnswer], Dig("custom", transport, "www.example"));
            Assert.Equal([neighbour], Dig("custom", transport, "cache"));
            Assert.Empty(Dig("plain", transport, "cache"));
            Assert.Equal([_vip], Dig("custom", transport, "api"));
        }
        Assert.Equal([PrivateAnswer],
            _host.Run("run", "--rm", "--network", _network, "--dns", PrivateServer, Images.Busybox, "resolve", "first.example").Lines);
        Assert.Equal([neighbour], Dig("custom", "node1"));
        Assert.Equal([_host.Node.Address], Dig("custom", "node2"));
        Assert.Equal([_cluster.Manager.Address], Dig("plain", "node1"));
        Assert.Contains(PrivateAnswer, _host.Exec("custom", "nslookup", "intranet").Output, StringComparison.Ordinal);
        Assert.StartsWith("cache.", Assert.Single(Dig("custom", "-x", neighbour)), StringComparison.Ordinal);
        Assert.StartsWith("api.", Assert.Single(Dig("custom", "-x", _vip)), StringComparison.Ordinal);
    }

    [Fact]
    public void A_bridge_neighbour_hides_overlay_containers_with_its_name_but_not_a_service()
    {
        var (shared, bridge) = ($"{_network}-shared", $"{_network}-bridge");
        _cluster.CreateNetwork(shared, "--subnet", "10.237.0.0/24", "--subnet6", "fd37:1::/64");
        var vip = CreateService(shared, "web");
        using var far = _cluster.Cluster.Attach("db", _cluster.Manager, shared);
        _host.Run("network", "create", "--ipv6", "--subnet", "fd37:2::/64", $"{_network}-six-bridge");
        _host.Run("network", "create", bridge);
        StartOn(shared, "stranger", "--network-alias", "queue", "--network-alias", "store", "--network-alias", "six");
        StartOn(shared, "client");
        _host.Run("network", "connect", "--link", "db:store", bridge, "client");
        _host.Run("network", "connect", $"{_network}-six-bridge", "client");
        var stranger = _host.Address("stranger", shared);
        using var client = new OneSocketClient(_host.Sandbox("client"));
        // Now the kernel has the answer.
        Wait.Until("the remote container resolves", () => client.Ask("db") == far.Address);
        Assert.Single(Dig("client", "db", "AAAA"));

        StartOn(bridge, "db", "--network-alias", "queue", "--network-alias", "web");
        StartOn($"{_network}-six-bridge", "six", "--ip6", "fd37:2::66");
        var neighbour = _host.Address("db", bridge);
        Wait.Until("the neighbours resolve", () => client.Ask("db") == neighbour && Dig("client", "six", "AAAA") is ["fd37:2::66"]);

        // Answers to other clients must not reach this one through the kernel, whichever listener gave them.
        Assert.Equal([far.Address!, stranger], Dig("stranger", "+nocookie", "db", "queue"));
        Assert.Equal([far.Address!], In("stranger", "dig", "@169.254.53.53", "+short", "+nocookie", "db").Lines);
        string[] names = ["db", "DB", "queue", "store", "web", "stranger", $"db.{shared}"];
        string[] answers = [neighbour, neighbour, neighbour, neighbour, vip, stranger, far.Address!];
        Assert.Equal(answers, names.Select(client.Ask));
        Assert.Equal(answers, Dig("client", ["+tcp", .. names]));
        Assert.Contains("ANSWER: 0", In("client", "dig", "@127.0.0.11", "db", "AAAA").Output, StringComparison.Ordinal);
        Assert.Equal([neighbour], _host.Exec("client", "resolve", "db").Lines);
        _host.Run("create", "--name", "new", "--network", shared, Images.Busybox, "resolve", "db");
        _host.Run("network", "connect", bridge, "new");
        Assert.Equal([neighbour], _host.Run("start", "-a", "new").Lines);

        _host.Node.Kill();
        client.Send("db");
        _host.Node.Start();
        Assert.Equal(neighbour, client.Receive());

        _host.Run("network", "disconnect", bridge, "db");
        _host.Run("kill", "six");
        Wait.Until("the overlay containers resolve again", () => (client.Ask("db"), client.Ask("six")) == (far.Address, stranger));
        Assert.DoesNotMatch(@"query\[\w+\] (db|queue|store|six|stranger) ", _upstream.End("TERM"));
    }

    [Fact]
    public void The_nodes_upstream_servers_replace_the_hosts()
    {
        using var hosts = NameServer(_cluster.Cluster.Outside, PrivateServer, PrivateAnswer);
        WithHostNameServer(PrivateServer, () =>
        {
            Start("client");
            var neighbour = AddBridgeNeighbour("client");

            Assert.Equal([PublicAnswer], _host.Run("run", "--rm", "--network", _network, Images.Busybox, "resolve", "www.example").Lines);
            Assert.Equal([PublicAnswer], Dig("client", "other.example"));
            // It has the TTL of Docker's own records.
            Assert.Equal([PublicAnswer], Dig("client", "ten.minutes.example"));
            Assert.StartsWith("cache.", Assert.Single(Dig("client", "-x", neighbour)), StringComparison.Ordinal);
            Assert.Equal([neighbour], _host.Exec("client", "resolve", $"cache.{_network}-bridge").Lines);
            Assert.Contains("status: NOERROR", In("client", "dig", "@127.0.0.11", "+tcp", $"cache.{_network}-bridge", "AAAA").Output,
                StringComparison.Ordinal);
            Start("published", "-p", "80");
            Assert.All(["client", "published"], name => Assert.Equal([PublicAnswer], Dig(name, "+tcp", "a.example", "a.example", "AAAA")));
        });
        Assert.DoesNotMatch(@"query\[\w+\] \S+\.example ", hosts.End("TERM"));
    }

    [Theory]
    [InlineData]
    [InlineData("--internal")]
    public void The_aliases_of_links_resolve_for_the_linking_container_only(params string[] options)
    {
        var network = $"{_network}-linked";
        _cluster.CreateNetwork(network, options);
        StartOn(network, "base");
        StartOn(network, "client", "--link", "base:store", "--link", "base:api.linked.test");

        Assert.All(["store", "api.linked.test"], alias => Assert.Equal([_host.Address("base", network)], Dig("client", alias)));
        Assert.Empty(Dig("base", "store"));
    }

    [Fact]
    public void An_internal_network_leaks_no_queries_and_may_have_its_own_name_server()
    {
        var closed = $"{_network}-closed";
        _cluster.CreateNetwork(closed, "--internal");
        var vip = CreateService(closed, "db");
        using var server = _cluster.Cluster.Attach($"{_network}-ns", _host.Node, closed);
        using var inside = NameServer(server.Netns, server.Address!, PrivateAnswer);
        using var stub = NameServer(_host.Node.Netns, "127.0.0.53", PublicAnswer);
        WithHostNameServer("127.0.0.53", () =>
        {
            Start("open");
            StartOn(closed, "sealed");
            StartOn(closed, "custom", "--dns", server.Address!);
            StartOn(closed, "several", "--dns", "2001:db8::53", "--dns", server.Address!);
            StartOn(closed, "outward", "--dns", Cluster.OutsideAddress);
        });

        Assert.Equal([vip], Dig("sealed", "db"));
        Assert.Empty(Dig("sealed", "secret.example"));
        Assert.Empty(Dig("sealed", "+tcp", "secret"));
        Assert.Equal([PrivateAnswer], Dig("custom", "www.example"));
        Assert.Equal([PrivateAnswer], Dig("custom", "+tcp", "www.example"));
        Assert.Equal([PrivateAnswer], Dig("several", "www.example"));
        Assert.Empty(Dig("outward", "+time=30", "secret.example"));
        Assert.Equal([PublicAnswer], Dig("open", "www.example"));
        Assert.DoesNotContain("secret", _upstream.End("TERM"), StringComparison.Ordinal);
        Assert.DoesNotContain("secret", stub.End("TERM"), StringComparison.Ordinal);
    }

    [Fact]
    public void One_socket_follows_restarts_of_dockerd_and_the_daemon()
    {
        Start("client");
        var neighbour = AddBridgeNeighbour("client");
        using var client = new OneSocketClient(_host.Sandbox("client"));
        string[] names = ["api", "cache", "www.example", "api"], answers = [_vip, neighbour, PublicAnswer, _vip];
        Assert.Equal(answers, names.Select(client.Ask));

        _host.Stop();
        var withoutDocker = (client.Ask("api"), client.Ask("other.example"));
        _host.Start();
        Assert.Equal((_vip, PublicAnswer), withoutDocker);
        Assert.Equal(answers, names.Select(client.Ask));

        foreach (var end in new Action[] { _host.Node.Stop, _host.Node.Kill })
        {
            end();
            client.Send("cache");
            _host.Node.Start();
            Assert.Equal(neighbour, client.Receive());
            Assert.Equal(answers, names.Select(client.Ask));
        }
    }

    [Fact]
    public void While_the_daemon_is_down_the_kernel_and_Dockers_resolver_answer()
    {
        using var own = NameServer(_cluster.Cluster.Outside, PrivateServer, PrivateAnswer);
        Start("client", "--dns", PrivateServer, "--network-alias", "api", "--label", "overlaynet.service=api");
        var neighbour = AddBridgeNeighbour("client");
        using var client = new OneSocketClient(_host.Sandbox("client"));
        Wait.Until("it is a backend", () => Dig("client", "tasks.api").Count == 1);
        var second = $"{_network}-down";
        _cluster.CreateNetwork(second);
        var db = CreateService(second, "db");
        _host.Run("network", "connect", "--alias", "db", second, "client");
        Wait.Until("it is a backend on both", () => Dig("client", $"client.{second}").Count == 1);
        Assert.Equal((_vip, db), (client.Ask("api"), client.Ask("db")));

        var netns = _host.Node.NetworkNamespace(_network);
        _host.Node.Kill();
        try
        {
            Wait.Until("the heartbeat has expired", () => !Commands.AsRootIn(netns,
                "nft", "list", "set", "netdev", "overlaynet-dns", "alive").Succeeded().Output.Contains("elements"));
            Assert.Equal([_vip, db, neighbour, PrivateAnswer], ((string[])["api", "db", "cache", "www.example"]).Select(client.Ask));
            Assert.Equal([neighbour], Dig("client", "+tcp", "cache"));
        }
        finally
        {
            _host.Node.Start();
        }
        Assert.Equal(_host.Address("client", _network), client.Ask("tasks.api"));
    }

    [Fact]
    public void Names_follow_the_containers_networks_and_the_redirect_goes_with_the_last()
    {
        var back = $"{_network}-back";
        _cluster.CreateNetwork(back, "--internal");
        var db = CreateService(back, "db");
        Start("client");
        Start("replica", "--network-alias", "db");
        var neighbour = AddBridgeNeighbour("client");
        using var client = new OneSocketClient(_host.Sandbox("client"));
        Wait.Until("the alias resolves", () => client.Ask("db") == _host.Address("replica", _network));

        _host.Run("network", "connect", back, "client");
        Assert.Equal((_vip, db), (client.Ask("api"), client.Ask("db")));
        _host.Run("network", "disconnect", _network, "client");
        Assert.Equal((db, neighbour, PublicAnswer), (client.Ask("db"), client.Ask("cache"), client.Ask("www.example")));
        _host.Run("network", "disconnect", back, "client");

        Assert.Equal(neighbour, client.Ask("cache"));
        Assert.DoesNotContain("overlaynet-dns", In("client", "nft", "list", "tables").Output, StringComparison.Ordinal);
        Assert.Equal("0", In("client", "sysctl", "-n", "net.ipv4.conf.all.route_localnet").Text);
    }

    [Fact]
    public void A_name_on_several_networks_means_the_first_by_name_in_whatever_order_they_were_connected()
    {
        var (closed, early, late) = ($"{_network}-a", $"{_network}-b", $"{_network}-c");
        _cluster.CreateNetwork(closed, "--internal");
        _cluster.CreateNetwork(early);
        _cluster.CreateNetwork(late);
        var vips = new[] { closed, early, late }.ToDictionary(network => network, network => CreateService(network, "db"));

        foreach (var order in (string[][])[[closed, late, early], [late, early, closed]])
        {
            StartOn(order[0], "client");
            foreach (var network in order[1..])
                _host.Run("network", "connect", network, "client");
            Assert.Equal([vips[early], vips[early], vips[late]], Dig("client", "+nocookie", "db", "db", $"db.{late}"));
            _host.Run("restart", "-t", "0", "client");
            Assert.Equal([vips[early]], _host.Exec("client", "resolve", "db").Lines);
            _host.Run("rm", "-f", "client");
        }
    }

    [Fact]
    public void A_container_that_is_attached_by_its_process_ID_is_the_same_container()
    {
        var second = $"{_network}-second";
        _cluster.CreateNetwork(second);
        var db = CreateService(second, "db");
        _cluster.Manager.Cli("service", "update", "--network", second, "--balancer", "nft", "db");
        _cluster.Manager.Cli("service", "update", "--network", _network, "--balancer", "nft", "api");
        Start("client");
        AddBridgeNeighbour("client");

        _host.Node.Cli("attach", "--network", second, "--pid", _host.Inspect("client")["State"]!["Pid"]!.ToString());
        Assert.Equal([_vip, db], Dig("client", "api", "db"));

        var third = $"{_network}-third";
        _cluster.CreateNetwork(third);
        _host.Run("network", "connect", third, "client");
        _host.Run("network", "disconnect", third, "client");
        // One balancer table for each network with a service, whichever path attached it.
        Assert.Equal(2, In("client", "nft", "list", "tables")
            .Lines.Count(line => line.Contains("overlaynet-vip-", StringComparison.Ordinal)));

        _host.Run("network", "disconnect", _network, "client");
        Assert.Equal([db], Dig("client", "api", "db"));
        Assert.Single(In("client", "nft", "list", "tables").Lines, line => line.Contains("overlaynet-vip-", StringComparison.Ordinal));
    }

    [Fact]
    public void A_container_keeps_its_own_name_server_when_its_first_network_is_disconnected()
    {
        using var own = NameServer(_cluster.Cluster.Outside, PrivateServer, PrivateAnswer);
        _cluster.CreateNetwork($"{_network}-next");
        Start("client", "--dns", PrivateServer);
        _host.Run("network", "connect", $"{_network}-next", "client");

        _host.Run("network", "disconnect", _network, "client");

        Wait.Until("it resolves an outside name", () => Dig("client", "www.example") is [PrivateAnswer]);
    }

    [Fact]
    public void A_container_without_the_redirect_is_reported_and_gets_it()
    {
        _host.Run("run", "-d", "--name", "client", "--network", _network, "--network-alias", "api", "--label", "overlaynet.service=api",
            Images.Busybox, "httpd", "-f");
        Wait.Until("it is a backend", () => Dig("client", "tasks.api").Count == 1);
        _host.Node.Cli("doctor");
        _host.Node.Stop();
        // As an earlier release leaves a container.
        In("client", "nft", "delete", "table", "ip", "overlaynet-dns");
        using var client = new OneSocketClient(_host.Sandbox("client"));
        var before = client.Ask("api");
        var doctor = _host.Node.TryCli("doctor", "--json", "--state", _host.Node.State);
        var trace = _host.Node.TryCli("trace", "--state", _host.Node.State, "client", "api:80");
        _host.Node.Start();

        Assert.Equal(_host.Address("client", _network), before);
        Assert.Contains("dns.redirect", doctor.Output, StringComparison.Ordinal);
        Assert.Contains("not redirected", trace.Output, StringComparison.Ordinal);
        Wait.Until("the same socket gets the service VIP", () => client.Ask("api") == _vip);
    }

    [Fact]
    public void A_socket_that_awaits_an_answer_from_Docker_gets_it_and_then_the_redirect()
    {
        Start("client", "--network-alias", "api");
        _host.Node.Stop();
        In("client", "nft", "delete", "table", "ip", "overlaynet-dns");
        var (sandbox, own) = (_host.Sandbox("client"), _host.Address("client", _network));
        using var client = new OneSocketClient(sandbox);
        Assert.Equal(own, client.Ask("api"));

        _host.WhileFrozen(() =>
        {
            client.Send("api");
            _host.Node.Start();
            Wait.Until("a new socket gets the service VIP", () => Commands
                .Run("nsenter", $"--net={sandbox}", "dig", "@127.0.0.11", "+short", "+tries=1", "+time=2", "api").Lines.Contains(_vip));
        });

        Assert.Equal(own, client.Receive());
        Assert.Equal(_vip, client.Ask("api"));
    }

    [Fact]
    public void Neighbours_cannot_reach_what_listens_on_a_containers_loopback_address()
    {
        _host.Run("run", "-d", "--name", "target", "--network", _network, Images.Busybox, "httpd", "-f", "-p", "127.0.0.2:80");
        _host.Run("network", "create", $"{_network}-bridge");
        _host.Run("network", "connect", $"{_network}-bridge", "target");
        StartOn($"{_network}-bridge", "peer");
        In("peer", "sh", "-c", "sysctl -qw net.ipv4.conf.all.route_localnet=1 && " +
            $"ip route add table local 127.0.0.2 via {_host.Address("target", $"{_network}-bridge")}");

        Assert.Equal(0, _host.Exec("target", "nc", "-w", "5", "127.0.0.2", "80", "-e", "true").Code);
        Assert.NotEqual(0, _host.Exec("peer", "nc", "-w", "1", "127.0.0.2", "80", "-e", "true").Code);
    }

    public void Dispose()
    {
        GC.SuppressFinalize(this);
        if (_host.TryRun("ps", "-aq").Lines is { Count: > 0 } containers)
            _host.TryRun(["rm", "-f", .. containers]);
        // It may have lost its last backend, which 'doctor' would report in a later test.
        _cluster.Manager.TryCli("service", "rm", "--force", "--network", _network, "api");
        _upstream.Dispose();
    }

    private string CreateService(string network, string name) =>
        (string)_cluster.Manager.CliJson("service", "create", "--network", network, "--port", "80", name)["vip4"]!;

    private void Start(string name, params string[] options) => StartOn(_network, name, options);

    private void StartOn(string network, string name, params string[] options)
    {
        _host.Run(["run", "-d", "--name", name, "--network", network, .. options, Images.Busybox, "sleep", "1d"]);
        if (!network.EndsWith("-bridge", StringComparison.Ordinal))
            Wait.Until($"{name} has its name", () => Dig(name, $"{name}.{network}.overlay.internal").Count > 0);
    }

    /// <returns>The address of the container <c>cache</c>, which shares a Docker bridge with the given one.</returns>
    private string AddBridgeNeighbour(string container, params string[] options)
    {
        var bridge = $"{_network}-bridge";
        _host.Run("network", "create", bridge);
        StartOn(bridge, "cache", options);
        _host.Run("network", "connect", bridge, container);
        return _host.Address("cache", bridge);
    }

    private void WithHostNameServer(string address, Action action)
    {
        var before = File.ReadAllText(_host.ResolvConf);
        File.WriteAllText(_host.ResolvConf, $"nameserver {address}\n");
        try
        {
            action();
        }
        finally
        {
            File.WriteAllText(_host.ResolvConf, before);
        }
    }

    private CommandResult In(string container, params string[] command) =>
        Commands.Run("nsenter", [$"--net={_host.Sandbox(container)}", .. command]).Succeeded();

    private IReadOnlyList<string> Dig(string container, params string[] query) =>
        In(container, ["dig", "@127.0.0.11", "+short", "+tries=1", "+time=10", .. query]).Lines;
}
