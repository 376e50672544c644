using System.Text.Json.Nodes;

namespace OverlayNet.TestHarness;

/// <summary>What the firewall tests do to hosts.</summary>
public static class Hosts
{
    /// <summary>Runs a shell script in a namespace, as root; it must succeed.</summary>
    public static string Sh(string netns, string script) => Commands.AsRootIn(netns, "bash", "-ec", script).Succeeded().Text;

    public static string MacOf(string netns) => Sh(netns, "cat /sys/class/net/eth0/address");

    public static string Sysctl(string netns, string name) => Sh(netns, $"cat /proc/sys/net/{name}");

    /// <summary>Every per-link and conntrack sysctl, the firewall rules and the routing rules.</summary>
    public static string Settings(string netns) => Sh(netns, """
        cd /proc/sys/net; grep -r . ipv4/ip_forward ipv[46]/conf netfilter/*timeout* 2>/dev/null | sort
        nft -s list ruleset; ip rule; ip -6 rule
        """);

    /// <summary>A dual-stack network, 10.N.0.0/24 and fd00:N::/64, with VNI N.</summary>
    public static void CreateNetwork(this ClusterNode manager, string name, int number, params string[] more) => manager.Cli(
        ["network", "create", "--subnet", $"10.{number}.0.0/24", "--subnet6", $"fd00:{number}::/64", "--vni", $"{number}", .. more, name]);

    /// <summary>What doctor finds about the firewall and forwarding.</summary>
    public static List<JsonNode> FirewallFindings(this ClusterNode node) =>
    [
        .. JsonNode.Parse(node.TryCli("doctor", "--json").Output)!["findings"]!.AsArray().OfType<JsonNode>()
            .Where(finding => ((string)finding["check"]!).Split('.')[0] is "firewall" or "host" or "desired-state"),
    ];

    /// <summary>Makes the node's two neighbours route to each other, and to its containers, through it.</summary>
    public static void RouteNeighboursThrough(this Cluster cluster, ClusterNode node)
    {
        Sh(cluster.Public, $"ip route add default via 203.0.113.{node.Index}; ip route add default via 2001:db8:113::{node.Index}");
        Sh(cluster.Outside, $"ip route replace default via {node.Address}; ip route replace default via {node.Address6}");
    }

    /// <summary>Starts the node's dockerd, as <see cref="HostProfile.Docker"/> does before the daemon.</summary>
    public static void StartDocker(this Cluster cluster, ClusterNode node) => Commands.Run("bash", "-c",
        $". {Tree.ClusterScript}; cluster_profile_docker {cluster.Directory} {node.Index}").Succeeded();

    public static CommandResult Docker(this ClusterNode node, params IEnumerable<string> arguments) =>
        Commands.Run("docker", ["-H", $"unix://{node.Directory}/docker/docker.sock", .. arguments]).Succeeded();

    /// <summary>Runs an idle Docker container, and gives its namespace a name.</summary>
    /// <returns>That name, and the container's IPv4 address.</returns>
    public static (string Netns, string Address) RunDocker(this Cluster cluster, ClusterNode node, string name, params string[] options)
    {
        if (node.Docker("images", "-q", "box").Text.Length == 0)
        {
            Commands.Run("tar", "-C", "/", "-chf", $"{node.Directory}/box.tar", "bin/busybox").Succeeded();
            node.Docker("import", $"{node.Directory}/box.tar", "box");
        }
        node.Docker(["run", "-d", "--name", name, .. options, "box", "/bin/busybox", "sleep", "3600"]);
        var netns = cluster.Prefix + name;
        File.AppendAllLines($"{cluster.Directory}/containers", [name]);
        Commands.Run("ip", "netns", "attach", netns, node.Docker("inspect", "-f", "{{.State.Pid}}", name).Text).Succeeded();
        return (netns, node.Docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}", name).Text.Split(' ')[0]);
    }
}
