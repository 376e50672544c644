using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Vm;

/// <summary>A virtual machine as the manager and a namespace node as its worker, with a workload that uses each data path.</summary>
internal sealed class VmCluster : IDisposable
{
    public const string FloatingVip = "192.0.2.100";
    private const string Curl = "curl -fsS -m 30";
    private static readonly string[] Balancers = ["ipvs", "nft", "ebpf"];
    private readonly Cluster _cluster = Cluster.Lay(1);
    private readonly BackgroundProcess _upstreamDns;
    private readonly List<string> _failures = [];

    public VmCluster(string architecture)
    {
        Vm = new VirtualMachine(_cluster, architecture);
        _upstreamDns = _cluster.ServeUpstreamDns();
    }

    public VirtualMachine Vm { get; }

    /// <summary>A container on the worker, in the dual-stack network.</summary>
    public Container Remote => _cluster.Containers[0];

    private ClusterNode Worker => _cluster.Nodes[0];

    /// <summary>Creates a cluster of the machine alone, with the dual-stack network "app" and the service "web".</summary>
    public void Init()
    {
        Vm.Run($"""
            overlaynet init --address {VirtualMachine.Address}
            overlaynet network create --subnet 10.10.0.0/24 --subnet6 fd00:10::/64 app
            overlaynet service create --network app --port 80 web
            """);
        StartContainers();
    }

    /// <summary>Starts a backend of "web" and a client on the machine. They do not survive a boot.</summary>
    public void StartContainers()
    {
        Vm.Run("""
            mkdir -p /run/www; echo web1 >/run/www/index.html
            for name in web1 client; do ip netns add $name; ip -n $name link set lo up; done
            systemd-run --unit web1 --service-type forking --property NetworkNamespacePath=/run/netns/web1 busybox httpd -h /run/www
            overlaynet attach --network app --netns web1 --service web
            overlaynet attach --network app --netns client --resolv-conf
            """);
    }

    public void AssertMainJob()
    {
        var vip = Vm.Run(@"overlaynet service ls | grep -w web | grep -oE '10\.10\.0\.[0-9]+'");
        Assert.Contains($"Address: {vip}", Vm.Run("ip netns exec client nslookup web").Split('\n'));
        Assert.Equal("web1", Vm.Run($"ip netns exec client {Curl} http://{vip}/"));
        Assert.Equal("web1", Vm.Run($"overlaynet run --network app -- {Curl} http://web/"));
    }

    /// <summary>Joins the worker, and adds a service for each balancer, an encrypted network and a fenced floating VIP.</summary>
    public void AddWorkload()
    {
        Worker.Configure("tunnel.userspace: true");
        Worker.Start();
        Worker.Cli("join", "--token", Vm.Run("overlaynet token show --quiet worker"), VirtualMachine.Address);
        foreach (var (index, balancer) in Balancers.Index())
        {
            Vm.Run($"overlaynet service create --network app --balancer {balancer} --port {8080 + index}:80 by-{balancer}");
            Vm.Until("the worker knows the service", () => Worker.TryCli("service", "inspect", $"by-{balancer}"));
            _cluster.AddBackend($"{balancer}1", Worker, "app", $"by-{balancer}");
        }
        Vm.Run($"""
            overlaynet network create --encrypted --subnet 10.20.0.0/24 secret
            overlaynet service create --network secret --port 80 vault
            overlaynet vip create --mode fenced --address {FloatingVip}/24 --vrid 7 --interface eth0 --priority vm=200 \
                --service web --port 80 front
            """);
        _cluster.AddBackend("vault1", Worker, "secret", "vault");
    }

    public void CheckWorkload(string stage) =>
        Check(stage, AssertMainJob, AssertBalancers, AssertEncryption, AssertEgress, AssertFloatingVip, AssertHealthy);

    /// <summary>Records failures for <see cref="AssertChecksPassed"/> and continues, because a run takes long to repeat.</summary>
    public void Check(string stage, params Action[] assertions)
    {
        foreach (var failure in assertions.Select(Record.Exception).OfType<Exception>())
        {
            _failures.Add($"{stage}: {failure}");
            Console.WriteLine($"FAILED {_failures[^1]}");
        }
    }

    public void AssertChecksPassed() => Assert.True(_failures.Count == 0, string.Join('\n', _failures));

    public CommandResult FromOutside(string host) => Commands.In(_cluster.Outside, "curl", "-fsS", "-m", "10", $"http://{host}/");

    public void Dispose()
    {
        Vm.Dispose();
        _upstreamDns.Dispose();
        _cluster.Dispose();
    }

    private void AssertBalancers()
    {
        foreach (var (index, balancer) in Balancers.Index())
        {
            Vm.Until($"ip netns exec client {Curl} -4 http://by-{balancer}/ | grep {balancer}1");
            Assert.StartsWith($"{balancer}1", FromOutside($"{VirtualMachine.Address}:{8080 + index}").Succeeded().Text);
        }
        Vm.Until("the worker reaches a backend on the machine", () => Remote.Exec("curl", "-4fsS", "-m", "10", "http://web/"));
        var status = JsonSerializer.Deserialize(Vm.Run("overlaynet status --json || true"), OverlayNetJson.Default.StatusReport)!;
        Assert.Equal(["ipvs", "nft", "ebpf+nft"],
            Balancers.Select(name => status.Services.Single(service => service.Name == $"by-{name}").Balancer));
    }

    private void AssertEgress()
    {
        Vm.Run($"ip netns exec client ping -c 1 -W 30 {Cluster.OutsideAddress}");
        // Only the upstream server can say so; without it the answer is SERVFAIL.
        Assert.Contains("status: NXDOMAIN", Vm.Run("ip netns exec client dig www.example.org"));
    }

    private void AssertFloatingVip()
    {
        Vm.Until("the floating VIP answers", () => FromOutside(FloatingVip));
        var explained = Vm.Run("overlaynet vip explain --json front");
        var vip = Assert.Single(JsonSerializer.Deserialize(explained, OverlayNetJson.Default.ListVipExplanation)!);
        // The remarks are about having a single manager.
        Assert.True(vip.Alarms.All(alarm => vip.Remarks.Contains(alarm) && !alarm.Contains("BPF")), string.Join('\n', vip.Alarms));
    }

    private void AssertHealthy()
    {
        Vm.Until("overlaynet status");
        Vm.Until("overlaynet doctor");
        Assert.Equal("0", Vm.Run("systemctl show --value --property NRestarts overlaynetd"));
    }

    private void AssertEncryption()
    {
        const string received = "ip -all netns exec wg show all transfer | awk '{ bytes += $3 } END { print bytes + 0 }'";
        Vm.Until($"overlaynet run --network secret -- {Curl} http://vault/ | grep vault1");
        Vm.Run($"""
            before=$({received})
            overlaynet run --network secret -- ping -n -c 1 -W 30 -s 20000 vault1
            test $({received}) -gt $((before + 20000))
            """);
    }
}
