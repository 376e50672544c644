using System.Globalization;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Dns;

namespace OverlayNet.Daemon.Configuration;

/// <summary>One setting: its key in the file (also <c>--section-key</c> and <c>OVERLAYNET_SECTION_KEY</c>), what it means, and how its text
/// is read.</summary>
public sealed record OptionKey(string Key, string Meaning, Action<DaemonOptions, string> Set)
{
    /// <summary>Messages leave the value out.</summary>
    public bool IsSecret { get; init; }
}

/// <summary>The one table of settings, for the file, the environment, the flags and the documentation.</summary>
public static class OptionKeys
{
    public static IReadOnlyList<OptionKey> All { get; } =
    [
        new("state", "directory for the daemon's persistent state; default: /var/lib/overlaynet", (o, v) => o.State = Absolute(v)),
        new("socket", "path of the API's unix socket; default: /run/overlaynet/overlaynet.sock", (o, v) => o.Socket = Absolute(v)),
        new("node.name", "this node's name, one DNS label; default: the first label of the hostname", (o, v) => o.NodeName = Label(v)),
        new("node.address", "IP address at which other nodes reach this node; default: the source address of the default route",
            (o, v) => o.NodeAddress = Address(v)),
        new("node.advertiseAddress", "the address that other nodes use to reach this node, when a 1:1 NAT translates it to " +
            "node.address; default: none", (o, v) => o.AdvertiseAddress = Address(v)),
        new("node.dc", "name of this node's data centre, one DNS label, read at init and join; default: the cluster's, or dc1 at init",
            (o, v) => o.Dc = Label(v)),
        new("cluster.domain", "DNS domain of the cluster, read only by 'overlaynet init'; default: overlay.internal",
            (o, v) => o.ClusterDomain = v.TrimEnd('.').ToLowerInvariant()),
        new("listen.port", "TCP port of the API for other nodes (mutual TLS); default: 7373", (o, v) => o.ApiPort = Port(v)),
        new("vxlan.port", "UDP port for VXLAN traffic, the same on every node; default: 4789", (o, v) => o.VxlanPort = Port(v)),
        new("firewall.inheritedForwarding", "what to do if IP forwarding was already on under an earlier OverlayNet release: " +
            "warn (leave it on, with a warning from 'overlaynet doctor'), keep (leave it on), " +
            "or restrict (forward only OverlayNet's traffic); default: warn",
            (o, v) => o.InheritedForwarding = Word<InheritedForwarding>(v)),
        new("tunnel.port", "first of the two consecutive UDP ports that WireGuard uses; default: 7374", (o, v) =>
            o.TunnelPort = Port(v) is < ushort.MaxValue and var port ? port : throw new FormatException("give a port below 65535")),
        new("tunnel.address", "IP address at which other nodes reach this node's WireGuard ports, for example through NAT; " +
            "default: node.address", (o, v) => o.TunnelAddress = Address(v)),
        new("tunnel.userspace", "use wireguard-go if the kernel has no WireGuard: true or false; default: false",
            (o, v) => o.TunnelUserspace = Switch(v)),
        Duration("tunnel.rotate", "age at which this node replaces its WireGuard key, or off", "off",
            new("1m", "366d") { AllowsZero = true }, (o, v) => o.TunnelRotation = v),
        new("dns.upstreams", "upstream DNS servers for external names, in order of preference, as ADDRESS or ADDRESS:PORT; " +
            "default: the servers in dns.resolvConf",
            (o, v) => o.Upstreams = [.. List(v).Select(EndPoint)]),
        new("dns.resolvConf", "resolv.conf(5) file that lists the upstream DNS servers if dns.upstreams is not set; " +
            "default: /etc/resolv.conf", (o, v) => o.ResolvConf = Absolute(v)),
        new("host.networks", "networks that this host's own processes reach even if the node has no container there: names, all, or " +
            "both; internal and overlapping networks only by name; may be empty; default: all",
            (o, v) => o.HostNetworks = [.. List(v).Select(name => DnsLabel.From(name) == name ? name
                : throw new FormatException("expected network names or 'all', such as [shop, db]"))]),
        new("dns.addresses", "addresses on which the DNS resolver listens on the host and in every network, in addition to the network " +
            "gateways; may be empty; default: 169.254.53.53, fd6f:7665:726c:53::53",
            (o, v) => o.ResolverAddresses = [.. List(v).Select(Address)]),
        new("dns.logEvery", "log one in every N DNS queries; 0 turns query logging off; default: 0", (o, v) => o.DnsLogEvery = Count(v)),
        new("dns.dnstap", "file to which DNS responses are written in dnstap format (for fstrm_dump or dnstap-ldns), or off; " +
            "rotated to FILE.1 at 64 MiB; default: off", (o, v) => o.DnstapFile = v == "off" ? null : Absolute(v)),
        new("dns.dnstapEvery", "write one in every N DNS responses to the dnstap file; default: 1",
            (o, v) => o.DnstapEvery = Math.Max(1, Count(v))),
        new("dns.inKernel", "answer repeated DNS queries for cluster names in the kernel (eBPF): true or false; " +
            "dns.logEvery and dns.dnstap turn this off; default: true", (o, v) => o.DnsInKernel = Switch(v)),
        new("dns.domains", "upstream DNS servers for specific domains, as a list of DOMAIN=SERVER, such as corp.example=10.0.0.53; " +
            "default: none", (o, v) => o.DomainUpstreams = Domains(v)),
        Duration("agent.heartbeat", "time between this node's heartbeats to the managers", "1s",
            new("100ms", "1d"), (o, v) => o.HeartbeatInterval = v),
        Duration("agent.resync", "time between resyncs, which compare the kernel with the desired state and repair differences", "3s",
            new("100ms", "1d"), (o, v) => o.ResyncInterval = v),
        Duration("manager.unmanagedAfter", "time without a heartbeat after which a node is shown as unmanaged because its daemon is not " +
            "responding", "30s", new("1s", "1d"), (o, v) => o.UnmanagedAfter = v),
        new("manager.etcdClientPort", "TCP client port of the managers' etcd, the same on every manager; default: 7379",
            (o, v) => o.EtcdClientPort = Port(v)),
        new("manager.etcdPeerPort", "TCP peer port of the managers' etcd, the same on every manager; default: 7380",
            (o, v) => o.EtcdPeerPort = Port(v)),
        new("managers", "further addresses or DNS names, as HOST or HOST:PORT, at which this node looks for the managers when none of " +
            "those that it knows answers; any node of the cluster will do; also the default HOST of 'overlaynet join'; default: none",
            (o, v) => o.Managers = [.. List(v).Select(host => HostPort.Parse(host)
                ?? throw new FormatException("expected addresses or DNS names, such as [192.0.2.1, managers.example.com:7373]"))]),
        new("join.token", "join token that 'overlaynet join' uses if it is given none; default: none",
            (o, v) => o.JoinToken = v.Length == 0 ? null : JoinToken.Parse(v.Trim())?.ToString()
                ?? throw new FormatException("copy the whole token that 'overlaynet token show --quiet worker' prints on a manager"))
            { IsSecret = true },
        new("join.tokenFile", "path of a file with the join token, instead of join.token; default: none",
            (o, v) => o.JoinTokenFile = Absolute(v)),
        Duration("manager.deadAfter", "time after which an unreachable manager is removed from etcd, provided that three voters remain",
            "1h", new("10s", "1d"), (o, v) => o.ManagerDeadAfter = v),
        new("store", "external etcd that stores the cluster state, as etcd://HOST:PORT,HOST:PORT,..., the same on every manager; " +
            "default: the managers run their own database", (o, v) => o.Store = Members(v)),
        new("etcd.ca", "PEM file with the CA certificates of the external etcd; default: none (connect without TLS)",
            (o, v) => o.StoreCa = Absolute(v)),
        new("etcd.cert", "PEM file with this manager's client certificate for the external etcd; default: none",
            (o, v) => o.StoreCertificate = Absolute(v)),
        new("etcd.key", "PEM file with the private key for etcd.cert; default: none", (o, v) => o.StoreKey = Absolute(v)),
        Duration("manager.certificateLife", "validity period of the node certificates that this manager signs", "730d",
            new("15s", "7300d") { BareUnit = null }, (o, v) => o.CertificateLife = v),
        new("manager.storeQuota", "size limit of the managers' etcd database including history, in bytes or with a unit such as 512M; a " +
            "full database is compacted; the same on every manager; default: 4G",
            (o, v) => o.StoreQuota = Values.Bytes(v, 16 << 20, 8L << 30)),
        Duration("backup.interval", "time between a manager's automatic backups of the cluster state; 0 turns them off", "6h",
            new("1s", "1d") { AllowsZero = true }, (o, v) => o.BackupInterval = v),
        new("backup.keep", "number of automatic backups to keep; default: 14",
            (o, v) => o.BackupKeep = int.TryParse(v, NumberStyles.None, CultureInfo.InvariantCulture, out var keep)
                && keep is > 0 and < 10000 ? keep : throw new FormatException("give a number from 1 to 9999")),
        new("vip.balancer", "load balancer for services that do not select one: auto, ipvs, nft or ebpf; default: auto",
            (o, v) => o.Balancer = Word<BalancerKind>(v)),
        new("vip.watchdog", "optional watchdog device, such as /dev/watchdog, that resets this host if it holds a floating VIP in " +
            "--mode fenced and neither renews nor releases its lease from the managers; if the device is set but cannot be opened, " +
            "this node never holds such a floating VIP; default: off",
            (o, v) => o.WatchdogDevice = v == "off" ? null : Absolute(v)),
        new("docker.plugin", "socket path of the Docker network and IPAM driver, or off; the file name sets the driver's name; " +
            "default: /run/docker/plugins/overlaynet.sock",
            (o, v) => o.DockerPluginSocket = v == "off" ? null : PluginPath(v)),
        new("docker.socket",
            "path of the Docker API socket, from which container names, labels and networks are read; default: /run/docker.sock",
            (o, v) => o.DockerSocket = Absolute(v)),
        new("podman.socket",
            "path of the podman API socket, from which container labels and health are read; default: /run/podman/podman.sock",
            (o, v) => o.PodmanSocket = Absolute(v)),
        new("metrics.listen", "ADDRESS:PORT on which /metrics and /v1/sd/prometheus are served over TCP without authentication; " +
            "default: off (unix socket only)", (o, v) => o.MetricsListen = Listen(v)),
        new("consul.listen", "ADDRESS:PORT of the Consul-compatible API, which also turns on DNS for the domain consul; default: off",
            (o, v) => o.ConsulListen = Listen(v)),
        new("consul.dnsListen", "ADDRESS:PORT of a DNS listener for the domain consul only, such as 127.0.0.1:8600; default: off",
            (o, v) => o.ConsulDnsListen = Listen(v)),
        new("consul.tokenFile", "path of a file with the token that every request to consul.listen must have; default: off",
            (o, v) => o.ConsulTokenFile = v == "off" ? null : Absolute(v)),
        new("consul.scriptChecks", "allow script checks (Args) through the Consul API, which lets anyone who can reach consul.listen run " +
            "commands as root: true or false; default: false", (o, v) => o.ConsulScriptChecks = Switch(v)),
        new("otlp.endpoint", "URL of an OpenTelemetry collector (OTLP over HTTP) that receives traces of cluster changes; default: off",
            (o, v) => o.OtlpEndpoint = Collector(v)),
        new("log.level", "minimum level of log messages: trace, debug, info, warn or error; default: info",
            (o, v) => o.LogLevel = Values.Level(v)),
        new("log.json", "write logs as JSON, one object per line: true or false; default: false", (o, v) => o.LogJson = Switch(v)),
    ];

    private static string Absolute(string value) => Path.IsPathRooted(value) ? value : throw new FormatException("give an absolute path");

    private static string PluginPath(string value) =>
        Path.GetExtension(value) == ".sock"
            ? Absolute(value)
            : throw new FormatException("give an absolute path that ends in .sock, or off");

    private static IPAddress Address(string value) =>
        Prefixes.ParseAddress(value) ?? throw new FormatException("give an IPv4 or IPv6 address");

    private static int Port(string value) => PortSyntax.Number(value) ?? throw new FormatException("give a port from 1 to 65535");

    private static bool Switch(string value) => Booleans.Parse(value) ?? throw new FormatException("use true or false");

    private static int Count(string value) =>
        int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out var count)
            ? count
            : throw new FormatException("give a whole number, 0 or greater");

    /// <summary>A setting that takes a duration. Where 0 turns something off, so does "off".</summary>
    private static OptionKey Duration(string key, string meaning, string initial, DurationRange range,
        Action<DaemonOptions, TimeSpan> set) =>
        new(key, $"{meaning} ({range.Help}); default: {initial}",
            (o, v) => set(o, range.Parse(v == "off" ? "0" : v) ?? throw new FormatException(range.Remedy)));

    private static List<Uri> Members(string value)
    {
        const string Scheme = "etcd://";
        if (!value.StartsWith(Scheme, StringComparison.Ordinal))
            throw new FormatException("give etcd://HOST:PORT,HOST:PORT,...");
        return [.. List(value[Scheme.Length..]).Select(
            member => Uri.TryCreate($"http://{member}", UriKind.Absolute, out var uri) && uri.Port != 80 && uri.AbsolutePath == "/"
                ? uri
                : throw new FormatException($"etcd member '{member}' must have the form HOST:PORT"))];
    }

    private static string Label(string value)
    {
        var name = value.ToLowerInvariant();
        return name.Length is > 0 and <= 63 && name[0] != '-' && name[^1] != '-' && name.All(c => char.IsAsciiLetterOrDigit(c) || c == '-')
            ? name
            : throw new FormatException("give one DNS label: at most 63 letters, digits and hyphens");
    }

    private static T Word<T>(string value) where T : struct, Enum =>
        Enum.TryParse<T>(value, ignoreCase: true, out var word) && !int.TryParse(value, out _)
            ? word
            : throw new FormatException($"use one of {string.Join(", ", Enum.GetNames<T>()).ToLowerInvariant()}");

    private static IPEndPoint EndPoint(string value) => Prefixes.ParseAddress(value) is { } address
        ? new IPEndPoint(address, 53)
        : AddressAndPort(value) ?? throw new FormatException($"'{value}' must be an IP address, or have the form ADDRESS:PORT");

    private static IPEndPoint? AddressAndPort(string value) =>
        PortSyntax.SplitHost(value, out _) is (var host, > 0 and var port) && IPAddress.TryParse(host, out var address)
            ? new IPEndPoint(address, port)
            : null;

    private static Uri? Collector(string value) => value == "off" ? null
        : Uri.TryCreate(value, UriKind.Absolute, out var url) && url.Scheme is "http" or "https"
            ? url
            : throw new FormatException("give a URL, such as http://192.0.2.9:4318, or off");

    private static IPEndPoint? Listen(string value) => value == "off" ? null
        : AddressAndPort(value) ?? throw new FormatException("give address:port, such as 127.0.0.1:7376 or [::1]:7376, or off");

    private static List<DnsDomainUpstreams> Domains(string value)
    {
        var domains = new Dictionary<string, List<IPEndPoint>>();
        foreach (var entry in List(value))
        {
            var parts = entry.Split('=', 2);
            if (parts.Length != 2)
                throw new FormatException($"'{entry}' must have the form DOMAIN=SERVER, such as corp.example=10.0.0.53");
            var domain = parts[0].Trim().TrimEnd('.').ToLowerInvariant();
            DnsDomainUpstreams.CheckDomain(domain);
            if (!domains.TryGetValue(domain, out var servers))
                domains[domain] = servers = [];
            servers.Add(EndPoint(parts[1].Trim()));
        }
        return [.. domains.Select(entry => new DnsDomainUpstreams(entry.Key, entry.Value))];
    }

    private static string[] List(string value) => value.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
}
