using System.Net;
using System.Net.Sockets;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Bpf;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Balancing;
using OverlayNet.TestHarness.Failover;
using OverlayNet.Vip.Fence;
using static OverlayNet.TestHarness.Failover.FencedHost;

namespace OverlayNet.ClusterTests.Vrrp;

/// <summary>The gate that the daemon uses, through TCX and through clsact, beside firewall reloads and earlier releases.</summary>
public sealed class KernelGateTests : IDisposable
{
    private readonly FencedHost _world = new();

    public static TheoryData<bool> Tcx() => [true, false];

    public void Dispose() => _world.Dispose();

    [Theory]
    [MemberData(nameof(Tcx))]
    public void A_flush_neither_shuts_an_open_gate_nor_opens_an_expired_one(bool tcx)
    {
        using var gate = _world.Gate(tcx);
        Assert.Equal(("bpf boot time", null), (gate.Name, gate.Fallback));
        Assert.Equal("", _world.SaveAndBoot());
        Assert.Empty(_world.Answered());

        gate.SetDeadline(BootClock.Now + TimeSpan.FromMinutes(5));
        _world.Reload("");
        Assert.Equal(AllClients, _world.Answered());

        var deadline = BootClock.Now + TimeSpan.FromMilliseconds(200);
        gate.SetDeadline(deadline);
        _world.Reload("");
        AwaitBootTime(deadline);
        Assert.Empty(_world.Answered());
    }

    [Theory]
    [MemberData(nameof(Tcx))]
    public void It_outlives_its_process_is_adopted_and_leaves_nothing_when_removed(bool tcx)
    {
        var before = Attached();
        _world.Gate(tcx).Dispose();
        var left = Attached();
        Assert.Empty(_world.Answered());

        using (var successor = _world.Gate(tcx))
        {
            Assert.Equal(left, Attached());
            successor.SetDeadline(TimeSpan.MaxValue);
            Assert.Equal(AllClients, _world.Answered());
            successor.SetDeadline(TimeSpan.Zero);
        }
        _world.RemoveGate();

        Assert.Equal(before, Attached());
        Assert.Equal(AllClients, _world.Answered());
    }

    [Theory]
    [MemberData(nameof(Tcx))]
    public void A_new_link_is_covered_and_a_translated_connection_is_fenced_when_the_address_is_gone(bool tcx)
    {
        using var gate = _world.Gate(tcx);
        using var backend = new TestNamespace("backend");
        _world.Connect(backend, "in0", 79);
        _world.Repair(gate);
        Assert.False(Ping(backend, Vip4));

        _world.Host.Run("sysctl", "-qw", "net.ipv4.ip_forward=1");
        _world.Host.Run("ip", "addr", "del", $"{Vip4}/24", "dev", "eth0");
        _world.Host.Run("nft", "add table ip t; add chain ip t p { type nat hook prerouting priority -100; }; " +
            $"add rule ip t p ip daddr {Vip4} dnat to 10.79.0.2");
        Assert.False(Ping(_world.Side, Vip4));
        gate.SetDeadline(TimeSpan.MaxValue);
        Assert.True(Ping(_world.Side, Vip4));
    }

    [Theory]
    [InlineData(Vip4, "ip", "10.78.0.2")]
    [InlineData(Vip6, "ip6", "2001:db8:78::2")]
    public async Task Clients_of_a_service_port_wait_while_a_flush_has_removed_its_translation(string vip, string family, string backend)
    {
        var port = new IPEndPoint(IPAddress.Parse(vip), 80);
        var rules =
            $"table {family} t {{ chain p {{ type nat hook prerouting priority -100; tcp dport {{ 80, 82 }} dnat to {backend}; }}; }}";
        _world.Host.Run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1");
        using var gate = _world.Gate(config: _world.Config with { ServicePorts = [port, new(port.Address, 82)] });
        gate.SetDeadline(TimeSpan.MaxValue);
        using var server = VipTraffic.Socket(_world.Side, port.AddressFamily, SocketType.Stream);
        server.Bind(new IPEndPoint(IPAddress.Parse(backend), 80));
        server.Listen();
        Socket Client() => VipTraffic.Socket(_world.Neighbour, port.AddressFamily, SocketType.Stream);
        _world.Reload(rules);
        using var established = Client();
        await established.ConnectAsync(port);
        using var accepted = await server.AcceptAsync();

        _world.Reload("");
        established.Send([42]);
        using var fresh = Client();
        var connecting = fresh.ConnectAsync(port);
        Wait.Until("the host has reset both", () => _world.Host.Run("nstat", "-asz", "TcpOutRsts").Split(' ', '\t')
            .Any(word => int.TryParse(word, out var resets) && resets >= 2));
        _world.Reload(rules);

        await connecting.WaitAsync(TimeSpan.FromMinutes(1));
        Assert.Equal(1, await accepted.ReceiveAsync(new byte[1]).WaitAsync(TimeSpan.FromMinutes(1)));
        // The host still refuses its other ports, and a backend its own.
        foreach (var closed in new[] { 81, 82 })
        {
            using var client = Client();
            Assert.Equal(SocketError.ConnectionRefused,
                Assert.Throws<SocketException>(() => client.Connect(port.Address, closed)).SocketErrorCode);
        }
    }

    [Fact]
    public void Each_gate_decides_for_its_own_addresses_on_every_link()
    {
        var other =
            _world.Config with { Name = $"{_world.Config.Name}b", Addresses = [IPAddress.Parse("10.77.0.101")], Advertisements = [] };
        using var open = _world.Gate();
        open.SetDeadline(TimeSpan.MaxValue);
        using var shut = _world.AnotherGate(other);
        try
        {
            Assert.Equal(AllClients, _world.Answered());
            open.Keep(_world.Config with { Addresses = [IPAddress.Parse(Vip6)] });
            shut.Keep(other with { Addresses = [IPAddress.Parse(Vip4)] });
            Assert.Equal(["lan ipv6", "side ipv6", "local ipv6"], _world.Answered());
        }
        finally
        {
            _world.Inside(shut.Remove);
        }
        open.SetDeadline(TimeSpan.Zero);
        Assert.Equal(["lan arp", "lan ipv4", "side arp", "side ipv4", "local ipv4"], _world.Answered());
    }

    [Fact]
    public void Where_the_kernel_refuses_bpf_nftables_is_the_gate_and_says_so()
    {
        // The BPF file system refuses names with a dot.
        using var gate = _world.Gate(config: _world.Config with { Name = "no.bpf" });
        Assert.Equal("nft meta time", gate.Name);
        Assert.StartsWith("no BPF fencing filter (", gate.Fallback, StringComparison.Ordinal);

        _world.Reload("");
        _world.Repair(gate);

        Assert.Empty(_world.Answered());
        gate.SetDeadline(TimeSpan.MaxValue);
        Assert.Equal(AllClients, _world.Answered());
    }

    [Fact]
    public void A_standby_routes_to_a_holder_behind_another_link()
    {
        using var holder = new TestNamespace("holder");
        _world.Connect(holder, "eth2", 79);
        holder.Run("ip", "addr", "add", $"{Vip4}/32", "dev", "lo");
        _world.Host.Run("sysctl", "-qw", "net.ipv4.ip_forward=1");
        _world.Host.Run("ip", "addr", "del", $"{Vip4}/24", "dev", "eth0");
        _world.Host.Run("ip", "route", "add", Vip4, "via", "10.79.0.2");
        using var gate = _world.Gate();

        Assert.True(Ping(_world.Side, Vip4));
    }

    [Fact]
    public void A_link_without_an_ethernet_header_is_covered()
    {
        const string ping = $"""
            import fcntl, os, select, socket, struct
            tun = os.open("/dev/net/tun", os.O_RDWR)
            fcntl.ioctl(tun, 0x400454ca, struct.pack("16sH", b"tun0", 0x1001))
            # The kernel enables the link's queue up to a second later (SIOCGIFFLAGS, IFF_RUNNING).
            while not fcntl.ioctl(socket.socket(), 0x8913, struct.pack("40s", b"tun0"))[16] & 0x40: select.select([], [], [], 0.05)
            addresses = socket.inet_aton("10.80.0.2") + socket.inet_aton("{Vip4}")
            header = bytearray(struct.pack("!BBHIBBH", 0x45, 0, 28, 0, 64, 1, 0) + addresses)
            header[10:12] = struct.pack("!H", 0xffff - sum(struct.unpack("!10H", header)) % 0xffff)
            os.write(tun, header + bytes.fromhex("0800f7ff00000000"))
            while select.select([tun], [], [], 1)[0]:
                if os.read(tun, 2000)[0] == 0x45: raise SystemExit(print("answered"))
            """;
        _world.Host.Run("sh", "-ec", "ip tuntap add tun0 mode tun; ip addr add 10.80.0.1/24 dev tun0; ip link set tun0 up");
        using var gate = _world.Gate();

        Assert.Equal("", _world.Host.Run("python3", "-c", ping));
        gate.SetDeadline(TimeSpan.MaxValue);
        Assert.Equal("answered\n", _world.Host.Run("python3", "-c", ping));
    }

    [Fact]
    public void The_tables_and_pins_of_an_earlier_release_are_replaced()
    {
        var pins = $"{BpfGate.PinRoot}/{_world.Config.Name}";
        _world.Inside(() =>
        {
            new NftGate(_world.Config).Dispose();
            var code = new BpfAssembler();
            code.Move(BpfRegister.R0, BpfVerdict.Drop);
            code.Exit();
            using var shut = BpfProgram.Load(BpfProgramType.SchedulerClassifier, "on.vip.gate", code.Assemble());
            using var link = BpfLink.AttachTcx(shut, interfaceIndex: 1, BpfAttachType.TcxIngress);
            BpfFileSystem.CreateDirectory(pins);
            BpfFileSystem.Pin(link, $"{pins}/in-lo");
        });
        _world.Host.Run("nft", $"add table netdev overlaynet-vip-{_world.Config.Name}");

        using var gate = _world.Gate();
        gate.SetDeadline(TimeSpan.MaxValue);

        Assert.Equal("", _world.SaveAndBoot());
        Assert.Equal(AllClients, _world.Answered());
    }

    /// <summary>After a downgrade nobody renews this gate, and the earlier release advertises only under its own fence.</summary>
    [Theory]
    [MemberData(nameof(Tcx))]
    public void It_gives_way_to_another_router_of_the_vip_only_after_its_process_has_ended(bool tcx)
    {
        using (_world.Gate(tcx))
        {
            Advertise(vrid: 51, priority: 0);
            Assert.Empty(_world.Answered());
        }
        Advertise(vrid: 52, priority: 0);
        Advertise(vrid: 51, OverlayNet.Vip.Vrrp.VrrpSocket.PacketPriority);
        Assert.Empty(_world.Answered());

        Advertise(vrid: 51, priority: 0);
        Assert.Equal(AllClients, _world.Answered());
    }

    [Theory]
    [InlineData("UTC")]
    [InlineData("WEST+11")]
    [InlineData("EAST-13:45")]
    public void The_nft_gate_loads_again_without_links_in_any_state(string timeZone)
    {
        using var gate = _world.Inside(() => new NftGate(_world.Config with { Macvlans = ["vrrp6-51"] }));
        foreach (var deadline in new[] { TimeSpan.Zero, BootClock.Now + TimeSpan.FromSeconds(4), TimeSpan.MaxValue })
        {
            gate.SetDeadline(deadline);
            Assert.Contains("chain lease", _world.SaveAndBoot(timeZone), StringComparison.Ordinal);
        }
    }

    [Fact]
    public void The_nft_gate_is_restored_after_a_flush_and_replaces_a_saved_copy()
    {
        using var gate = _world.Inside(() => new NftGate(_world.Config));
        var shut = _world.SaveAndBoot();
        _world.Reload("");
        gate.SetDeadline(TimeSpan.MaxValue);
        var open = _world.SaveAndBoot();
        Assert.Contains("chain lease", open, StringComparison.Ordinal);

        _world.Reload(shut);
        gate.Repair();
        Assert.Equal(AllClients, _world.Answered());

        gate.SetDeadline(TimeSpan.Zero);
        _world.Reload(open);
        gate.Repair();
        Assert.Empty(_world.Answered());

        var handles = _world.Host.Run("nft", "-a", "list", "ruleset");
        gate.Repair();
        Assert.Equal(handles, _world.Host.Run("nft", "-a", "list", "ruleset"));
    }

    private void Advertise(int vrid, int priority) => _world.Host.Run("python3", "-c", $"""
        import contextlib, socket
        s = socket.socket(socket.AF_INET, socket.SOCK_RAW, 112)
        s.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
        s.setsockopt(socket.SOL_SOCKET, socket.SO_PRIORITY, {priority})
        with contextlib.suppress(OSError):
            s.sendto(bytes([0x31, {vrid}, 100, 1, 0, 100, 0, 0]) + socket.inet_aton("{Vip4}"), ("224.0.0.18", 0))
        """);

    private string Attached() => _world.Host.Run("sh", "-c", "tc qdisc show; for link in lo eth0 eth1; do " +
        "for hook in ingress egress; do tc filter show dev $link $hook | grep -o 'overlaynet[^ ]*' | sort; done; done; " +
        $"ls {BpfGate.PinRoot}/{_world.Config.Name} {BpfGate.PinRoot}/{_world.Config.Name}-links 2>/dev/null || true");
}
