using System.CommandLine;
using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Tools;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Parsing;
using OverlayNet.UnitTests.Daemon.Registry;

namespace OverlayNet.UnitTests.Tools.Files;

/// <summary>
/// Every declared option of every kind, from its flag through the registry to an exported file and back, alone and in seeded random
/// combinations. Numbers, words and switches get their values from the declaration; other options need a line in <see cref="Samples"/>.
/// </summary>
public sealed class OptionPropertyTests : IAsyncLifetime
{
    private const int Rounds = 25;

    private static readonly Dictionary<string, IReadOnlyList<SpecOption>> Declared = new()
    {
        ["network"] = NetworkOptions.Set.All,
        ["service"] = ServiceOptions.Set.All,
        ["vip"] = VipOptions.Set.All,
    };

    private static readonly Dictionary<string, string> RequiredFlags = new()
    {
        ["network"] = "",
        ["service"] = "--network=net",
        ["vip"] = "--address=192.0.2.100/24 --vrid=51 --interface=eth0",
    };

    // Alternatives are separated by " | ", and the values of a repeated flag by a space. "~" is a space within a value.
    private static readonly Dictionary<string, string> Samples = new()
    {
        ["network --subnet"] = "10.20.0.0/24 | 10.20.0.0/16",
        ["network --subnet6"] = "fd00:20::/64 | FD00:20:0::/80",
        ["network --ip-range"] = "10.20.0.128/25",
        ["network --gateway"] = "10.20.0.9",
        ["network --gateway6"] = "fd00:20::9",
        ["network --mtu"] = "1280 | 1300",
        ["network --allow"] = "web~db:5432 | proxy~any web~[2001:db8::/32]:53/udp",
        ["network --ingress"] = "enforce | audit db=enforce",
        ["network --egress"] = "audit | web=enforce",
        ["network --label"] = "a=1 | b=x=y a=",
        ["service --network"] = "other",
        ["service --port"] = "80 | 8080:80 dns=53/udp | 8080:80 8081:80",
        ["service --backend"] = "198.51.100.7 | 198.51.100.7:80,weight=3 db.example.com:80",
        ["service --export"] = "east",
        ["service --import"] = "east:app/web",
        ["service --failover"] = "east | nearest",
        ["service --vip"] = "10.10.0.77",
        ["service --vip6"] = "fd00:10::77",
        ["service --node"] = "n1 | n2 n1",
        ["service --catalog-name"] = "site | web-shop",
        ["service --alias"] = "www | a_b c",
        ["service --allow-from"] = "192.0.2.0/24 | 198.51.100.7/32 2001:db8::/32",
        ["service --health"] = "tcp:80 | http:8080/ready?a=b | ttl:30s | exec:/bin/true",
        ["service --health-interval"] = "7s | 2500ms",
        ["service --health-timeout"] = "300ms",
        ["service --health-option"] = "panic=20 | hold=9s ramp=1m peers=1",
        ["service --lost-after"] = "2h | 600",
        ["service --stop-on-client-after"] = "90s",
        ["service --label"] = "a=1 | b=x=y a=",
        ["vip --address"] = "192.0.2.101/24 | 192.0.2.101/24 192.0.2.102",
        ["vip --excluded-address"] = "192.0.2.110/24 | 2001:db8::110/64",
        ["vip --egress"] = "other~any~internet | other~web~10.9.0.0/16 other~db~10.9.0.1",
        ["vip --interface"] = "bond0",
        ["vip --priority"] = "n1=150 n2=120 | n1=150 90 | n2=0 n1=7",
        ["vip --node-label"] = "edge=yes",
        ["vip --sync-group"] = "pair",
        ["vip --track"] = "interface:eth1 | script:/bin/check,weight=-20,interval=500,timeout=200,rise=2,fall=3 file:/run/x"
            + " | command:'a,b',user=a:b,secure,optional,reverse,node=n1 file:/run/x,weight=-254,default=0"
            + " | cmdline:java,match=initial,quorum=2,quorum-max=3,fork-delay=100,terminate-delay=200",
        ["vip --notify-script"] = "/bin/all,name='a,b',user=a:b,secure | master=up,node=n1 stop=/bin/down",
        ["vip --notify"] = "/bin/moved | /bin/moved holder=/bin/up",
        ["vip --on-takeover"] = "/bin/assign",
        ["vip --node-interface"] = "n2=ens18",
        ["vip --script-user"] = "nobody",
        ["vip --service"] = "front",
        ["vip --network"] = "other",
        ["vip --port"] = "443 | 8080:80 53/udp",
        ["vip --route"] = "10.9.0.0/16,via=192.0.2.254 | 10.9.0.0/16,table=7,metric=5",
        ["vip --rule"] = "from:10.9.0.0/16,table=7",
        ["vip --advert"] = "100 | 2000",
        ["vip --announce-every"] = "1000 | 60000",
        ["vip --partner"] = "192.0.2.7 | 192.0.2.7 192.0.2.8",
        ["vip --auth-pass"] = "secret",
        ["vip --label"] = "a=1 | b=x=y a=",
    };

    // The flags without which an option is refused.
    private static readonly Dictionary<string, string> Needs = new()
    {
        ["service --all-addresses"] = "--endpoint-mode=dnsrr",
        ["network --ip-range"] = "--subnet=10.20.0.0/24",
        ["network --gateway"] = "--subnet=10.20.0.0/24",
        ["network --gateway6"] = "--subnet6=fd00:20::/64",
        ["service --backend"] = "--port=80",
        // An allocated IPv6 address follows the IPv4 address at creation, but an update of --vip must leave it alone.
        ["service --vip"] = "--vip6=fd00:10::99",
        ["service --health-interval"] = "--health=tcp:80",
        ["service --health-timeout"] = "--health=tcp:80",
        ["service --health-failures"] = "--health=tcp:80",
        ["service --health-successes"] = "--health=tcp:80",
        ["service --health-option"] = "--health=tcp:80",
        ["vip --mode"] = "--priority=n1=150",
        ["vip --service"] = "--service=spare --port=80",
        ["vip --network"] = "--service=twin --network=net --port=80",
        ["vip --port"] = "--service=front --port=80",
        ["vip --partner"] = "--mode=vrrp --priority=n1=150",
        ["vip --auth-pass"] = "--mode=vrrp --priority=n1=150 --vrrp-version=2",
        ["vip --no-link-local"] = "--address=2001:db8::100/64",
        ["vip --startup-delay"] = "--mode=vrrp --priority=n1=150",
    };

    private static readonly Command Root = CommandLine.Root();
    private RegistryFixture _fixture = null!;

    public static TheoryData<string, string> AllOptions
    {
        get
        {
            var data = new TheoryData<string, string>();
            foreach (var (kind, options) in Declared)
            {
                foreach (var option in options.Where(option => option.Use != OptionUse.UpdateOnly))
                    data.Add(kind, option.Flag);
            }
            return data;
        }
    }

    public async ValueTask InitializeAsync()
    {
        _fixture = await RegistryFixture.StartAsync(nodes: 0);
        var registry = _fixture.Registry;
        foreach (var number in (int[])[1, 2])
        {
            await registry.Nodes.RegisterAsync(RegistryFixture.Node(number) with
            {
                Features = [NodeTunnel.Feature, NewCapabilities.VipSettingsFeature, NewCapabilities.AllPortsFeature,
                    ServiceOptions.PlacementFeature, ClientAddresses.Feature, Catalog.Feature, NetworkPolicy.Feature,
                    EgressRule.Feature, NetworkOptions.MulticastFeature,
                    NewCapabilities.AllAddressesFeature, NewCapabilities.PublishingFeature, NewCapabilities.VipMigrationFeature],
                Tunnel = new NodeTunnel { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) },
            });
        }
        await _fixture.NetworkAsync("net", "10.10.0.0/24", "fd00:10::/64");
        await _fixture.NetworkAsync("other", "10.11.0.0/24", "fd00:11::/64");
        foreach (var (name, network) in new[] { ("front", "net"), ("spare", "net"), ("twin", "net"), ("twin", "other") })
            await _fixture.ServiceAsync(name, network);
        PeerExport[] exports = [new("app/web", 1, 4096, true, true, ["80"]), new("net/it", 2, 4096, true, true, ["80"])];
        var peer = new Peer { Id = "peer", Name = "east", Allow = "none", SecretHash = "", Site = new("", [], [], exports) };
        var revision = registry.Current.Revision;
        await _fixture.Store.CommitAsync(new Transaction
        {
            Puts = [new Put(Kinds.Peer.Key(peer.Id), JsonSerializer.SerializeToUtf8Bytes(peer, Kinds.Peer.Json))],
        });
        await registry.WaitForChangeAsync(revision, CancellationToken.None);
    }

    public async ValueTask DisposeAsync() => await _fixture.DisposeAsync();

    [Theory]
    [MemberData(nameof(AllOptions))]
    public async Task An_option_takes_effect_and_is_the_same_by_create_update_and_file(string kind, string flag)
    {
        var option = Declared[kind].Single(one => one.Flag == flag && one.Use != OptionUse.UpdateOnly);
        var random = new Random(flag.Sum(character => character));
        var combined = 0;
        for (var round = 0; round < Rounds; round++)
        {
            // The first rounds have no other options, and must be accepted.
            var others = round < 5 ? [] : Declared[kind].Where(one => one.Use != OptionUse.UpdateOnly && one.Field != option.Field)
                .OrderBy(_ => random.Next()).Take(1 + random.Next(3)).ToList();
            var without = others.Aggregate(Split(RequiredFlags[kind]),
                (all, other) => Replace(Replace(all, NeedsOf(kind, other)), Draw(kind, other, random)));
            without = Replace(without, NeedsOf(kind, option));
            var flags = Draw(kind, option, random);
            var with = Replace(without, flags);
            var (plain, created) = (_fixture.Registry.Copy(), _fixture.Registry.Copy());
            try
            {
                await Create(plain, kind, without);
                await Create(created, kind, with);
            }
            catch (RegistryException) when (others.Count > 0)
            {
                continue;
            }
            combined += Math.Sign(others.Count);
            var (before, expected) = (Stored(plain, kind), Stored(created, kind));
            Assert.True(others.Count > 0 || before != expected, $"{string.Join(' ', flags)} changes nothing in {expected}");
            var (file, plainFile) = (Export(created, kind), Export(plain, kind));

            var restored = _fixture.Registry.Copy();
            Assert.Empty((await Apply(restored, file)).Problems);
            Assert.Equal(expected, Stored(restored, kind));
            Assert.Empty((await Apply(created, file)).Changes);

            if (option.Use == OptionUse.CreateOnly)
                await CheckRefused(kind, option, plain, before != expected ? file : null);
            else
                await CheckUpdate(kind, option, plain, flags, file, plainFile, expected);
        }
        Assert.True(combined > 0, "no combination with other options was accepted");
    }

    [Fact]
    public void Every_field_of_a_request_is_declared_as_an_option()
    {
        string[] Undeclared(string kind, params Type[] types) =>
            [.. types.SelectMany(type => type.GetProperties()).Select(property => property.Name).Distinct()
                .Except(Declared[kind].Select(option => option.Property))];

        Assert.Equal(["Name"], Undeclared("network", typeof(NetworkCreateRequest), typeof(NetworkUpdateRequest)));
        Assert.Equal(["Name"], Undeclared("service", typeof(ServiceCreateRequest), typeof(ServiceUpdateRequest)));
        // --notify sets two fields.
        Assert.Equal(["Name", "NotifyStates"], Undeclared("vip", typeof(VipCreateRequest), typeof(VipUpdateRequest)));
    }

    [Fact]
    public async Task A_publish_mode_that_was_given_without_ports_applies_to_later_ports()
    {
        var registry = _fixture.Registry;
        await Create(registry, "service", Split("--network=net --publish-mode=host"));
        await Update(registry, "service", ["--port=8081:80"]);
        Assert.Equal(PublishMode.Host, Resolve.Service(registry.Current, "it").Ports.Single().Mode);

        await Update(registry, "service", ["--port="]);
        await Update(registry, "service", ["--port=8082:80"]);
        Assert.Equal(PublishMode.Host, Resolve.Service(registry.Current, "it").Ports.Single().Mode);
    }

    [Fact]
    public async Task A_file_whose_service_takes_its_port_from_a_backend_can_be_applied_twice()
    {
        const string file = "services:\n  it: {network: net, backends: ['198.51.100.7:5432']}\n";
        Assert.Single((await Apply(_fixture.Registry, file)).Changes);

        var again = await Apply(_fixture.Registry, file);

        Assert.Equal((0, 0, 1), (again.Problems.Count, again.Changes.Count, again.Unchanged));
    }

    [Fact]
    public async Task Clearing_the_ports_never_replaces_them_with_a_backends_port()
    {
        await Create(_fixture.Registry, "service", Split("--network=net --backend=198.51.100.7:81 --port=8099:80"));

        var refusal = await Assert.ThrowsAsync<RegistryException>(() => Update(_fixture.Registry, "service", ["--port="]));

        Assert.Equal("backend-port", refusal.Error.Code);
    }

    [Theory]
    [InlineData("service", "services:\n  it: {network: net, failover: ''}")]
    [InlineData("vip", "vips:\n  it: {address: 192.0.2.100/24, vrid: 51, interface: eth0, notify: ''}")]
    public async Task An_object_still_belongs_to_its_file_after_its_labels_are_replaced(string kind, string objects)
    {
        await Apply(_fixture.Registry, $"name: shop\n{objects}");
        await Update(_fixture.Registry, kind, ["--label=a=b"]);

        var report = await Apply(_fixture.Registry, "name: shop");

        Assert.Equal([$"{kind} it"], report.Left);
    }

    [Theory]
    [InlineData("--preempt=false", false, false)]
    [InlineData("--no-preempt=false", true, false)]
    [InlineData("--no-unicast=false", true, true)]
    [InlineData("--unicast=false", true, false)]
    public async Task A_switch_that_is_given_as_false_is_not_ignored(string flag, bool preempt, bool unicast)
    {
        await Create(_fixture.Registry, "vip", Split($"{RequiredFlags["vip"]} --no-preempt={flag == "--no-preempt=false"} " +
            $"--unicast={flag == "--unicast=false"}"));

        await Update(_fixture.Registry, "vip", [flag]);

        var vip = Resolve.Vip(_fixture.Registry.Current, "it");
        Assert.Equal((preempt, unicast), (vip.Preempt, vip.Unicast));
    }

    [Fact]
    public async Task A_text_that_says_true_is_exported_as_a_text()
    {
        await Create(_fixture.Registry, "vip", Split($"{RequiredFlags["vip"]} {Needs["vip --auth-pass"]} --auth-pass=true"));

        Assert.Contains("auth-pass: \"true\"\n", Export(_fixture.Registry, "vip"), StringComparison.Ordinal);
    }

    private static async Task CheckRefused(string kind, SpecOption option, ClusterRegistry registry, string? changedFile)
    {
        // The update command's --network only says where to look for the service, and a file finds its services by network.
        if ((kind, option.Flag) == ("service", "--network"))
            return;
        // The update command's --mode converts only from vrrp to fenced.
        if ((kind, option.Flag) == ("vip", "--mode"))
        {
            if (changedFile is not null)
                Assert.Equal("unchangeable",
                    (await Assert.ThrowsAsync<RegistryException>(() => Update(registry, kind, ["--mode=vrrp"]))).Error.Code);
        }
        else
        {
            Assert.DoesNotContain(CommandOf(kind, "update").Options, flag => flag.Name == option.Flag);
        }
        if (changedFile is not null)
            Assert.Equal("unchangeable", Assert.Single((await Apply(registry, changedFile)).Problems).Error.Code);
    }

    private static async Task CheckUpdate(
        string kind, SpecOption option, ClusterRegistry plain, string[] flags, string file, string plainFile, string expected)
    {
        var (updated, applied, before) = (plain.Copy(), plain.Copy(), Stored(plain, kind));
        Assert.Empty((await Apply(applied, file)).Problems);
        Assert.Equal(expected, Stored(applied, kind));

        // A floating VIP's --network belongs to its --service.
        await Update(updated, kind, (kind, option.Flag) == ("vip", "--network") ? [.. flags, "--service=twin"] : flags);
        Assert.Equal(expected, Stored(updated, kind));

        // A file without the option resets it, except what the cluster allocates, and encryption.
        if (option.IsAllocated || option.Flag == "--encrypted")
            return;
        Assert.Empty((await Apply(applied, plainFile)).Problems);
        Assert.Equal(before, Stored(applied, kind));
    }

    private static string[] Split(string flags) => flags.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private static string[] NeedsOf(string kind, SpecOption option) => Split(Needs.GetValueOrDefault($"{kind} {option.Flag}", ""));

    private static string[] Replace(string[] flags, string[] others) =>
        [.. flags.Where(flag => !others.Any(other => other.Split('=')[0] == flag.Split('=')[0])), .. others];

    private static string[] Draw(string kind, SpecOption option, Random random)
    {
        var values = Samples.GetValueOrDefault($"{kind} {option.Flag}")?.Split(" | ") ?? option switch
        {
            { Type: OptionType.Switch } => ["true"],
            { Type: OptionType.Word } => [.. option.Words.Where(word => !word.Value.Equals(option.Initial)).Select(word => word.Word)],
            { Range: var (min, max) } => [.. new[] { min, max, random.Next(min, max) }.Select(number => $"{number}")
                .Except([$"{option.Initial}", $"{option.Default}"])],
            _ => throw new InvalidOperationException($"add sample values for '{kind} {option.Flag}' to {nameof(Samples)}"),
        };
        return [.. Split(values[random.Next(values.Length)]).Select(value => $"{option.Flag}={value.Replace('~', ' ')}")];
    }

    private static CliCommand CommandOf(string kind, string verb) =>
        (CliCommand)Root.Parse([kind, verb]).CommandResult.Command;

    private static Task Create(ClusterRegistry registry, string kind, string[] flags)
    {
        var command = CommandOf(kind, "create");
        var parsed = command.Parse([.. flags, "it"]);
        Assert.Empty(parsed.Errors);
        return command.Creates!.Value.Request(parsed) switch
        {
            NetworkCreateRequest network => registry.Networks.CreateAsync(network),
            ServiceCreateRequest service => registry.Services.CreateAsync(service),
            var vip => registry.Vips.CreateAsync((VipCreateRequest)vip),
        };
    }

    private static Task Update(ClusterRegistry registry, string kind, string[] words)
    {
        var (command, flags) = (new Command("update"), new SpecFlags(Declared[kind], true, (one, help) => Inputs.Text(one.Flag, help, "")));
        flags.AddTo(command);
        var parsed = command.Parse(
            [.. words.SelectMany(word => word.EndsWith('=') && word.Count('=') == 1 ? [word[..^1], ""] : new[] { word })]);
        Assert.Empty(parsed.Errors);
        return kind switch
        {
            "network" => registry.Networks.UpdateAsync("it", flags.Fill(new NetworkUpdateRequest(), parsed)),
            "service" => registry.Services.UpdateAsync("it", null, flags.Fill(new ServiceUpdateRequest(), parsed)),
            _ => registry.Vips.UpdateAsync("it", flags.Fill(new VipUpdateRequest(), parsed)),
        };
    }

    private static string Export(ClusterRegistry registry, string kind)
    {
        var json = JsonSerializer.Serialize(
            new ApplyRequest { Objects = WantedObjects.All(registry.Current) }, OverlayNetJson.Default.ApplyRequest);
        var file = new StringWriter();
        ClusterFileWriter.Write(file, JsonSerializer.Deserialize(json, OverlayNetJson.Default.ApplyRequest)!.Objects
            .Where(item => (kind switch
            {
                "network" => item.Network?.Name,
                "service" => item.Service?.Name,
                _ =>
                item.Vip?.Name
            }) == "it"));
        return file.ToString();
    }

    private static Task<ApplyReport> Apply(ClusterRegistry registry, string text)
    {
        var file = ClusterFileTests.Read(text);
        Assert.Empty(file.Problems);
        var request = new ApplyRequest { Set = file.Set, Objects = [.. file.Objects.Select(item => item.Wanted)] };
        return ClusterFileApplier.RunAsync(registry, request, "test", (_, _) => { }, CancellationToken.None);
    }

    /// <summary>The stored object, without what follows from its random id or from its history.</summary>
    private static string Stored(ClusterRegistry registry, string kind)
    {
        var stored = (kind switch
        {
            "network" => JsonSerializer.SerializeToNode(Resolve.Network(registry.Current, "it"), Kinds.Network.Json),
            "service" => JsonSerializer.SerializeToNode(Resolve.Service(registry.Current, "it"), Kinds.Service.Json),
            _ => JsonSerializer.SerializeToNode(Resolve.Vip(registry.Current, "it"), Kinds.Vip.Json),
        })!.AsObject();
        // These record the object's history, not its settings.
        foreach (var field in (string[])["id", "gatewayMac", "givenUp", "formerlyPublished"])
            stored.Remove(field);
        // A server that was healthy before the service had a check stays healthy until the check fails.
        foreach (var server in stored["backends"]?.AsArray().SelectMany(backend => backend!["servers"]!.AsArray()) ?? [])
            server!.AsObject().Remove("state");
        foreach (var field in ((string[])["labels", "priorities"]).Where(stored.ContainsKey))
            stored[field] = new JsonObject(stored[field]!.AsObject().OrderBy(entry => entry.Key, StringComparer.Ordinal)
                .Select(entry => KeyValuePair.Create(entry.Key, entry.Value?.DeepClone())));
        return stored.ToJsonString();
    }
}
