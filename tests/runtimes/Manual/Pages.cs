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
    /// <summary>The network and the service that most pages speak of, with a container behind it and one beside it.</summary>
    private const string Served = """
        overlaynet network create --subnet 10.10.0.0/24 --subnet6 fd00:10::/64 app
        overlaynet service create --network app --port 80 web
        overlaynet run --network app --service web --name web1 -- python3 -m http.server --bind :: 80 &
        overlaynet run --network app --name client1 -- sleep infinity &
        overlaynet run --network app -- curl http://web/
        """;

    private const string FloatingVip = "overlaynet floating-vip create --address 192.0.2.100/24 --vrid 51 --interface eth0 front";

    private const string ThreeManagers = "until overlaynet node ls --managers | grep 'etcd): 3 of 3'; do sleep 1; done";

    private const string Settings = "/etc/overlaynet/overlaynetd.yaml";

    /// <summary>The requests that the pages on captures capture.</summary>
    private const string Captured = Served + "\n" + FloatingVip + "\n" + """
        overlaynet run --network app --name client2 -- sh -c 'while sleep 0.5; do curl -o /dev/null web; done' &>log & # on node2
        until overlaynet capture --endpoint web1 --duration 1 | grep client2; do sleep 0.2; done # on node1
        """;

    /// <summary>Stand-ins for the images that the pages name.</summary>
    public const string DockerImages = """
        docker import busybox.tar busybox # on every host
        docker import --change 'CMD ["sh", "-c", "echo welcome >/index.html; exec httpd -f -h /"]' busybox.tar nginx
        """;

    /// <summary>The first page forms the cluster.</summary>
    public static PageNotes[] Hosts { get; } =
    [
        new("docs/start/install.md")
        {
            Untyped = [("build-deb", "README has it too: SourceTests"), ("install.sh", "takes a web server: ReleaseTests")],
        },
        new("docs/operate/upgrade.md") { Before = Served },
        new("docs/reference/package.md") { Untyped = [("docker compose", "takes Docker: DockerfileTests")] },
        new("docs/reference/networks.md")
        {
            Before = "overlaynet network create --subnet 10.10.0.0/24 --subnet6 fd00:10::/64 app",
            Untyped = [("systemd-nspawn", "takes a machine within the machine: NspawnTests")],
        },
        new("docs/guides/encryption.md")
        {
            Untyped =
            [
                ("--encrypted", "takes WireGuard: EncryptedNetworkTests and KernelTunnelTests"),
                ("--network secret", "takes WireGuard: EncryptedNetworkTests and KernelTunnelTests"),
                ("overlaynet tunnel", "takes WireGuard: EncryptedNetworkTests and KernelTunnelTests"),
            ],
        },
        new("docs/guides/cluster-files.md") { Files = [("# shop.yaml", "/root/shop.yaml", "true")] },
        new("docs/reference/dns.md")
        {
            // The objects of the guide, as namespaces.
            Before = """
                overlaynet network create --subnet 10.10.0.0/24 app
                overlaynet service create --network app --port 80 web
                ip netns add web1
                overlaynet attach --network app --service web --netns web1
                ip netns add client1
                overlaynet attach --network app --netns client1
                """,
            Untyped =
            [
                ("server-template", "takes HAProxy: ProxyTests"), ("proxy_pass", "takes nginx: ProxyTests"),
                ("[Resolve]", "takes systemd-resolved: HostServerTests"), ("bind-dynamic", "takes dnsmasq: HostServerTests"),
            ],
        },
        new("docs/guides/data-centres.md") { Untyped = [("overlaynet ", "takes two clusters: DataCentreTests")] },
        new("docs/guides/multicast.md"),
        new("docs/guides/egress.md")
        {
            Before = "overlaynet network create app\noverlaynet service create --network app billing",
            BeforeBlocks = [("egress add", "until overlaynet floating-vip ls | grep node; do sleep 0.2; done")],
            Files = [("egress: [app", "/root/partner.yaml", "overlaynet apply -f partner.yaml")],
        },
        new("docs/guides/vip-tracking.md"),
        new("docs/guides/vip-clouds.md") { Untyped = [("/actions/assign", "takes a cloud's API: TakeoverProgramTests")] },
        new("docs/reference/floating-vips.md"),
        new("docs/migrate/compose.md")
        {
            Files =
            [
                ("image: postgres", "/root/compose.yaml", "true"),
                ("x-overlaynet", "/root/settings.yaml", "overlaynet import compose compose.yaml settings.yaml | grep allow-from"),
            ],
        },
        new("docs/migrate/swarm.md"),
        new("docs/migrate/keepalived.md") { Files = [("vrrp_instance", "/root/keepalived.conf", "true")] },
        new("docs/migrate/consul.md")
        {
            Before = "overlaynet network create app\noverlaynet service create --network app --port 8080:80 web",
            Files = [("consul.listen:", Settings, "true")],
        },
        new("docs/operate/troubleshooting.md")
        {
            Before = Served,
            // The faults that the page finds. In a new table, the chain has handle 1 and the rule has handle 2.
            BeforeBlocks =
            [
                ("because connections are refused", """
                    overlaynet service create --network app --port 5432 db
                    ip netns add db1
                    overlaynet attach --network app --netns db1 --service db
                    """),
                ("has refused the packets", """
                    ip netns add client2 # on node2
                    overlaynet attach --network app --netns client2
                    nft add table inet guard
                    nft 'add chain inet guard input { type filter hook input priority 0; }'
                    nft add rule inet guard input udp dport 4789 drop
                    """),
                ("overlaynet events", "nft delete table inet guard # on node2"),
            ],
        },
        new("docs/reference/doctor.md") { Before = Served },
        new("docs/operate/capture.md") { Before = Captured },
        new("docs/reference/capture.md") { Before = Captured, Untyped = [("ssh node2", "takes an SSH server: ManualExampleTests")] },
        new("docs/operate/monitoring.md")
        {
            Files = [("metrics.listen: 192", Settings, "true")],
            Untyped = [("scrape_configs", "settings of Prometheus: MonitoringFileTests and MetricsTests")],
        },
        new("docs/operate/tracing.md")
        {
            Before = Served,
            Files = [("log.json:", Settings, "true")],
            Untyped = [("otlp.endpoint:", "takes a collector: TraceTests")],
        },
        new("docs/operate/ui.md") { Untyped = [("overlaynet ui", "takes a browser: PageTests")] },
        new("docs/reference/monitoring.md")
        {
            Before = Served + "\nprintf '#!/bin/sh\\n' >server; chmod +x server",
            Untyped = [("overlaynet ui", "takes a browser: PageTests")],
        },
        new("docs/operate/firewall.md")
        {
            Untyped =
            [
                ("iptables -A", "takes iptables: OperatorRulesTests"), ("--format ufw", "takes ufw: FirewallFrontendTests"),
                ("ufw route", "takes ufw: FirewallFrontendTests"), ("firewall-cmd", "takes firewalld: FirewallFrontendTests"),
            ],
        },
        new("docs/reference/api.md"),
        new("docs/reference/metrics.md")
        {
            Before = Served,
            Files = [("metrics.listen:", Settings, "true")],
            Untyped = [("scrape_configs", "settings of Prometheus: MonitoringFileTests and MetricsTests")],
        },
        new("docs/runbooks") { Before = Served + "\n" + FloatingVip },
        new("docs/reference/cli.md"),
        new("docs/reference/settings.md") { Files = [("node:", Settings, "true")] },
        new("docs/operate/automation.md"),
        new("docs/operate/security.md"),
        new("docs/operate/checklist.md"),
        new("docs/operate/outages.md"),
        // A node cannot stop being a manager here, so these come last. The first leaves three managers, and the last one node.
        new("docs/operate/managers.md")
        {
            BeforeBlocks = [("# expect 3 of 3", ThreeManagers)],
            Untyped =
            [
                ("apt-get install", "takes the internet; the hosts have the package"),
                ("join --token TOKEN", "the hosts are a cluster already: docs/start/install.md"),
                ("# for the witness", "takes a pair of hosts and a third that has not joined: WitnessTests"),
            ],
        },
        new("docs/reference/managers.md") { Untyped = [("etcdctl", "needs an etcd of the reader's own: ExternalStoreTests")] },
        new("docs/operate/backup.md")
        {
            Before = ThreeManagers + "\n" + Served,
            BeforeBlocks =
            [
                ("# expect 3 of 3", ThreeManagers),
                ("drill.backup", ThreeManagers),
                ("# the survivor alone", ThreeManagers + "\nsystemctl stop overlaynetd # on node2 and node3\n" +
                    "overlaynet network create lost # on node1: refused"),
            ],
            Last = "# the survivor alone",
            Untyped =
            [
                ("restore --name", "takes an empty host: ManagerTests"),
                ("# the lost managers", "takes an empty host: ManagerTests"),
            ],
        },
    ];

    /// <summary>Typed where the source and an SDK are.</summary>
    public static PageNotes[] Sources { get; } =
    [
        new("README.md") { Untyped = [("./tools/test", "what CI types"), ("docker run", "takes two hosts: Readme")] },
        new("docs/start/quickstart.md"),
    ];

    /// <summary>The README's example, typed on Docker hosts that do not have the package yet.</summary>
    public static PageNotes Readme { get; } =
        new("README.md") { Before = DockerImages, Untyped = [("./tools/", "takes the source: Sources")] };

    /// <summary>Typed on hosts with Docker and podman.</summary>
    public static PageNotes[] Runtimes { get; } =
    [
        new("docs/start/two-hosts.md"),
        new("docs/start/tutorial.md") { Untyped = [("$ ", "takes Compose and the example's images: TutorialTests")] },
        new("docs/guides/policy.md") { Untyped = [("overlaynet", "takes the tutorial's shop: PolicyGuideTests")] },
        new("docs/guides/https.md") { Untyped = [("$ ", "takes Compose, Traefik and an ACME server: HttpsGuideTests")] },
        new("docs/guides/networks.md")
        {
            // A reader types more slowly than the other hosts learn of a change.
            BeforeBlocks =
            [
                ("--name web1", "until docker network inspect app; do sleep 0.2; done # on node1 and node2"),
                ("ping -c 1 web1", "until overlaynet endpoint ls --network app | grep web1; do sleep 0.2; done"),
            ],
        },
        new("docs/guides/docker.md") { Untyped = [("external: true", "takes Compose: DockerToolsTests")] },
        new("docs/reference/runtimes.md") { Untyped = [("docker plugin create", "takes a swarm: DockerToolsTests")] },
        new("docs/guides/cni.md")
        {
            Before = """
                mount -t tmpfs tmpfs /var/lib/containers
                printf '[containers]\npids_limit=0\ndefault_ulimits=["nofile=20000:20000","nproc=20000:20000"]\n' >/etc/containers/containers.conf
                podman import --change 'CMD ["httpd", "-f", "-h", "/"]' busybox.tar busybox
                """,
            Values = [("IMAGE", "busybox")],
            Untyped =
            [
                ("conflist", "takes podman 4, and containerd: PodmanTests and CtrTests"),
                ("--network app-web", "takes podman 4: PodmanTests"),
            ],
        },
        new("docs/guides/services.md"),
        new("docs/guides/publishing.md"),
        new("docs/guides/health.md"),
        new("docs/guides/dns.md"),
        new("docs/guides/consul.md") { Files = [("listen: 127.0.0.1:8500", Settings, "true")] },
        new("docs/guides/floating-vips.md"),
    ];
}
