namespace OverlayNet.RuntimeTests.Manual;

/// <summary>What a page leaves to its reader.</summary>
/// <param name="Page">The page, or the folder of several.</param>
internal sealed record PageNotes(string Page)
{
    /// <summary>Typed on the first machine before the page: what it takes for granted.</summary>
    public string Before { get; init; } = "";

    /// <summary>The same before single blocks, by a text in them.</summary>
    public (string Block, string Lines)[] BeforeBlocks { get; init; } = [];

    /// <summary>A text of the block that is typed last, since it takes away what the others need.</summary>
    public string? Last { get; init; }

    /// <summary>Texts of the page, and what a reader puts there.</summary>
    public (string Text, string Value)[] Values { get; init; } = [];

    /// <summary>Blocks that are the content of a file, by a text in them, and what is typed then.</summary>
    public (string Block, string File, string Then)[] Files { get; init; } = [];

    /// <summary>Blocks that are not typed, by a text in them, each with its reason.</summary>
    public (string Block, string Reason)[] Untyped { get; init; } = [];

    public IEnumerable<CodeBlock> Blocks() =>
        ManualPage.All().SelectMany(ManualPage.Blocks).Where(block => block.Page.StartsWith(Page, StringComparison.Ordinal));

    /// <summary>Those to type, in the order in which that can be done.</summary>
    public IEnumerable<CodeBlock> Typed() => Blocks()
        .Where(block => !Untyped.Any(untyped => block.Text.Contains(untyped.Block, StringComparison.Ordinal)))
        .OrderBy(block => Last is not null && block.Text.Contains(Last, StringComparison.Ordinal));
}

/// <summary>The pages with commands, in the order in which they are typed.</summary>
internal static class Pages
{
    private const string Sample = "shows what is printed";

    /// <summary>The network and the service that most pages speak of, with a container behind it and one beside it.</summary>
    private const string Served = """
        overlaynet network create --subnet 10.10.0.0/24 --subnet6 fd00:10::/64 app
        overlaynet service create --network app --port 80 web
        overlaynet run --network app --service web --name web1 -- python3 -m http.server --bind :: 80 &
        overlaynet run --network app --name client1 -- sleep infinity &
        overlaynet run --network app -- curl http://web/
        """;

    private const string FloatingVip = "overlaynet vip create --address 192.0.2.100/24 --vrid 51 --interface eth0 front";

    private const string ThreeManagers = "until overlaynet node ls --managers | grep 'etcd): 3 of 3'; do sleep 1; done";

    private const string Settings = "/etc/overlaynet/overlaynetd.yaml", Restart = "systemctl restart overlaynetd";

    public static PageNotes[] Hosts { get; } =
    [
        new("docs/install.md") { Untyped = [("build-deb", "README has it too: SourceTests")] },
        new("docs/networks.md") { Untyped = [("systemd-nspawn", "takes a machine within the machine: NspawnTests")] },
        new("docs/services.md") { Before = "overlaynet network create app; ip netns add web1" },
        new("docs/health.md") { Before = "overlaynet network create app" },
        new("docs/dns.md") { Before = Served },
        new("docs/doctor.md") { Before = Served, Untyped = [("answered in", Sample)] },
        new("docs/capture.md")
        {
            Before = Served + "\n" + FloatingVip,
            // A capture goes on until its reader ends it.
            Values =
            [
                ("--duration 10 ", "--duration 1 "), ("--service web ", "--service web --duration 1 "), ("--filter",
                    "--duration 1 --filter"), ("--vip 192.0.2.100", "--vip 192.0.2.100 --duration 1"),
                ("--read node1.pcapng --read node2.pcapng", "--read web1.pcapng --read web.pcapng"),
            ],
            Untyped = [("octets", Sample)],
        },
        new("docs/floating-vips.md") { Before = Served },
        new("docs/moving.md") { Before = $"echo 'consul.listen: 127.0.0.1:8500' >>{Settings}; {Restart}" },
        new("docs/consul.md")
        {
            Before = "overlaynet network create --subnet 10.1.0.0/24 app; ip netns add one; overlaynet attach --network app --netns one " +
                "--ip 10.1.0.7",
            Files = [("listen:", Settings, Restart)],
        },
        new("docs/files.md") { Files = [("subnet: 10.30", "/root/shop.yaml", "true")] },
        new("docs/api.md"),
        new("docs/metrics.md") { Untyped = [("scrape_configs", "settings of Prometheus: MonitoringFileTests and MetricsTests")] },
        new("docs/tracing.md")
        {
            Before = Served + "\nprintf '#!/bin/sh\\n' >server; chmod +x server",
            Untyped = [("POST /v1/attach", Sample)],
        },
        new("docs/cli.md") { Untyped = [("has bits set", Sample)] },
        new("docs/configuration.md") { Files = [("node:", Settings, Restart)] },
        new("docs/encryption.md") { Untyped = [("--encrypted", "takes WireGuard: EncryptedNetworkTests and KernelTunnelTests")] },
        new("docs/data-centres.md") { Untyped = [("overlaynet peer", "takes two clusters: DataCentreTests")] },
        new("docs/ui.md") { Untyped = [("overlaynet ui", "takes a browser: PageTests")] },
        new("docs/security.md"),
        new("docs/firewall.md")
        {
            Untyped =
            [
                ("PROTOCOL", Sample), ("--format nft", Sample), ("iptables -A", "takes iptables: OperatorRulesTests"),
                ("ufw", "takes ufw: FirewallFrontendTests"), ("firewall-cmd", "takes firewalld: FirewallFrontendTests"),
            ],
        },
        new("docs/runbooks") { Before = Served + "\n" + FloatingVip, Values = [("VIP", "front"), ("SERVICE", "web"), ("NAME", "web")] },
        new("docs/managers.md")
        {
            Before = Served,
            BeforeBlocks =
            [
                ("drill.backup", ThreeManagers),
                ("node rm --force", ThreeManagers + "\nsystemctl stop overlaynetd # on node2 and node3\noverlaynet network create lost # " +
                    "on node1: refused"),
            ],
            Last = "node rm --force",
            Untyped = [("etcdctl", "needs an etcd of the reader's own: ExternalStoreTests")],
        },
    ];

    /// <summary>Typed where the source and an SDK are.</summary>
    public static PageNotes[] Sources { get; } =
    [
        new("README.md") { Untyped = [("./tools/test", "what CI types")] },
        new("docs/quickstart.md"),
    ];

    /// <summary>Typed where a container runtime is.</summary>
    public static PageNotes[] Runtimes { get; } =
    [
        new("docs/docker.md")
        {
            Before = """
                docker import busybox.tar busybox
                docker import --change 'CMD ["httpd", "-f", "-h", "/"]' busybox.tar nginx
                """,
            Files = [("\"dns\"", "/etc/docker/daemon.json", "systemctl restart docker")],
            Untyped = [("docker plugin create", "takes a swarm and the source: DockerToolsTests")],
        },
        new("docs/cni.md")
        {
            Before = """
                mount -t tmpfs tmpfs /var/lib/containers
                printf '[containers]\npids_limit=0\ndefault_ulimits=["nofile=20000:20000","nproc=20000:20000"]\n' >/etc/containers/containers.conf
                podman import --change 'CMD ["httpd", "-f", "-h", "/"]' busybox.tar busybox
                overlaynet network create app
                overlaynet service create --network app --port 80 web
                """,
            Values = [("IMAGE", "busybox")],
            Untyped = [("conflist", "takes podman 4, and containerd: PodmanTests and CtrTests")],
        },
    ];
}
