using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>Turns a test node off. What stays is its disk and its uplink.</summary>
public static class PowerSwitch
{
    /// <summary>Kills the daemon, dockerd and the containers without warning.</summary>
    public static void Cut(DockerHost host)
    {
        var pids = host.Run("ps", "-q").Lines is { Count: > 0 } ids ? host.Run(["inspect", "-f", "{{.State.Pid}}", .. ids]).Lines : [];
        var namespaces = host.Node.NetworkNamespaces;
        host.Node.Kill();
        host.Kill();
        DockerHost.Sweep(host.Directory);
        Commands.Run("kill", ["-KILL", .. pids.Where(pid => pid != "0")]);
        Clear(host, namespaces);
    }

    /// <summary>Stops dockerd and then the daemon, as systemd does.</summary>
    public static void ShutDown(DockerHost host)
    {
        var namespaces = host.Node.NetworkNamespaces;
        host.Stop();
        host.Node.Stop();
        Clear(host, namespaces);
    }

    /// <summary>For a node without Docker. The caller removes its containers' namespaces.</summary>
    public static void Cut(ClusterNode node)
    {
        var namespaces = node.NetworkNamespaces;
        node.Kill();
        Clear(node, namespaces);
    }

    public static void Boot(DockerHost host)
    {
        host.Node.Start();
        try
        {
            host.Start();
        }
        catch (TimeoutException)
        {
            // dockerd answers only when it has started all its containers, which takes minutes on a busy machine.
            Commands.Run(TimeSpan.FromMinutes(5), "curl", "-sSf", "--unix-socket", host.Socket, "http://docker/_ping").Succeeded();
        }
    }

    private static void Clear(DockerHost host, IReadOnlyList<string> namespaces)
    {
        foreach (var mount in DockerHost.MountsUnder(host.Directory).Where(mount => mount != host.Directory))
            Commands.Run("umount", "-l", mount);
        Commands.Run("rm", "-rf", "--one-file-system", $"{host.Directory}/exec").Succeeded();
        Clear(host.Node, namespaces);
    }

    private static void Clear(ClusterNode node, IReadOnlyList<string> namespaces)
    {
        foreach (var keeper in Processes.Naming($"{node.State}/keeper.sock"))
            Commands.Run("kill", "-KILL", Cluster.Number(keeper));
        foreach (var netns in namespaces)
        {
            // The userspace WireGuard of an encrypted network.
            if (Commands.Run("ip", "netns", "pids", netns).Lines is { Count: > 0 } pids)
                Commands.Run("kill", ["-KILL", .. pids]);
            Commands.Run("ip", "netns", "del", netns);
        }
        foreach (var link in Commands.In(node.Netns, "ip", "-o", "link", "show").Succeeded().Lines
            .Select(line => line.Split(": ")[1].Split('@')[0]).Where(link => link is not ("lo" or "eth0")))
            Commands.In(node.Netns, "ip", "link", "del", link);
        Commands.In(node.Netns, "nft", "flush", "ruleset").Succeeded();
        File.Delete($"{node.State}/keeper.sock");
        File.Delete($"{node.Socket}.snapshot.json");
        // The machine's boot id has not changed, so the daemon would otherwise know that it is not a copy.
        var file = $"{node.State}/identity/session.json";
        var session = JsonNode.Parse(File.ReadAllText(file))!;
        session["place"] = "an-earlier-boot/0:0/0";
        File.WriteAllText(file, session.ToJsonString());
    }
}
