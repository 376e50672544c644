using OverlayNet.ClusterTests.Readable;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Diagnosis;

/// <summary>Rules, services and servers that last until a fault is healed.</summary>
internal static class FaultSetup
{
    public static void Chain(this Fault fault, int node, string type, string hook, string rules) =>
        fault.Chain(fault.Node(node).Netns, "inet", type, hook, rules);

    /// <param name="hook">With its priority, unless that is 0.</param>
    public static void Chain(this Fault fault, string netns, string family, string type, string hook, string rules) => fault.Do(netns,
        $"nft 'table {family} site {{ chain rules {{ type {type} hook {hook}{(hook.Contains(' ') ? "" : " priority 0")}; {rules}; }}; }}'",
        $"nft delete table {family} site");

    /// <summary>In the network between the nodes.</summary>
    public static void Switch(this Fault fault, string rules) => fault.Chain(fault.World.Cluster.Lan, "bridge", "filter", "forward", rules);

    public static void Iptables(this Fault fault, int node, string program, string rule) =>
        fault.Do(fault.Node(node).Netns, $"{program} -A {rule}", $"{program} -D {rule}");

    public static void Service(this Fault fault, string name, params string[] options)
    {
        fault.World.Manager.Cli(["service", "create", "--network", GalleryCluster.Network, .. options, name]);
        fault.OnHeal(() => fault.World.Manager.Cli("service", "rm", "--force", name));
    }

    public static Container Backend(this Fault fault, string name, string service, int node = 1)
    {
        var container = fault.World.Cluster.Attach(name, fault.Node(node), GalleryCluster.Network, service);
        fault.OnHeal(container.Remove);
        return container;
    }

    /// <summary>Publishes TCP port 8080, and further ones.</summary>
    public static Fault Publish(this Fault fault, params string[] ports)
    {
        fault.Service("gate", [.. ports.Prepend("8080:80").SelectMany(port => new[] { "--port", port })]);
        fault.Backend("gate1", "gate").Serve(80);
        foreach (var node in fault.World.Cluster.Nodes)
            UntilAnswered(fault, $"{node.Address}:8080");
        return fault;
    }

    /// <summary>The floating VIP <c>front</c>, 192.0.2.101 on node1, forwards port 80 to the service <c>web</c>.</summary>
    public static Fault ServeOnFloatingVip(this Fault fault)
    {
        fault.World.Manager.Cli("vip", "create", "--address", "192.0.2.101/24", "--vrid", "52", "--interface", "eth0", "--priority",
            "node1=150", "--advert", "200", "--service", "web", "--port", "80", "front");
        fault.OnHeal(() => fault.World.Manager.Cli("vip", "rm", "front"));
        UntilAnswered(fault, "192.0.2.101");
        return fault;
    }

    /// <summary>The floating VIP <c>alone</c>, whose only member is node1.</summary>
    public static void FloatAlone(this Fault fault, string address)
    {
        fault.World.Manager.Cli("vip", "create", "--address", address, "--vrid", "53", "--interface", "eth0", "--priority", "node1=150",
            "--advert", "200", "alone");
        fault.OnHeal(() => fault.World.Manager.Cli("vip", "rm", "alone"));
        fault.World.Cluster.Nodes.UntilHealth("vip alone", "ok");
    }

    /// <summary>Starts a server that accepts connections and never answers.</summary>
    public static void AcceptOnly(Container container, int port) => container.Start("python3", "-uc", $"""
        import socket
        server = socket.create_server(("::", {port}), family=socket.AF_INET6, dualstack_ipv6=True)
        print("listening")
        kept = list(iter(server.accept, None))
        """).Says("listening");

    private static void UntilAnswered(Fault fault, string address) =>
        Wait.Until($"{address} answers", () => Commands.In(fault.World.Cluster.Outside, "curl", "-sm1", $"http://{address}/").Code == 0);
}
