namespace OverlayNet.TestHarness.Tunnels;

/// <summary>An encrypted network with a client on the first node and a server on the second.</summary>
public sealed class EncryptedCluster : IDisposable
{
    public const string Userspace = "tunnel.userspace: true";

    public EncryptedCluster(int nodes, int underlayFamily = 4)
    {
        Cluster = Cluster.Start(nodes, underlayFamily, Userspace);
        try
        {
            Judge = new Eavesdropper(Cluster);
            UntilKeys(Manager);
            Manager.Cli("network", "create", "--encrypted", "--subnet", "10.10.0.0/24", "--subnet6", "fd00:10::/64", "app");
            Manager.Cli("service", "create", "--network", "app", "--port", "8080:80", "web");
            (Client, Server) = (Cluster.Attach("client", Manager, "app"), Cluster.AddBackend("server", Cluster.Nodes[1], "app", "web"));
            Server.Start(Eavesdropper.Datagrams, "serve").Says("running");
            UntilEcho();
        }
        catch
        {
            Cluster.Dispose();
            throw;
        }
    }

    public Cluster Cluster { get; }
    public Eavesdropper Judge { get; }
    public ClusterNode Manager => Cluster.Nodes[0];
    public Container Client { get; }
    public Container Server { get; }

    public static void UntilKeys(ClusterNode manager) => Wait.Until("every node has its key, and is ready",
        () => manager.Get("/v1/nodes").AsArray().All(node => node!["tunnel"] is not null && (string?)node["state"] == "ready"),
        seen: () => "without WireGuard in the kernel: apt-get install wireguard-go wireguard-tools");

    public static string TunnelOf(ClusterNode node) => node.NetworkNamespace("_tunnel");

    public static void DeleteDevices(ClusterNode node) => DeleteDevicesIn(TunnelOf(node));

    /// <summary>As when the machine dies: the kernel forwards nothing either.</summary>
    public static void KillWithTunnel(ClusterNode node)
    {
        var tunnel = TunnelOf(node);
        node.Kill();
        DeleteDevicesIn(tunnel);
    }

    public static void DeleteDevicesIn(string tunnel) => Commands.In(tunnel, "sh", "-c",
        "for link in /sys/class/net/ow*; do ip link del ${link##*/}; done");

    public void UntilEcho() => Eavesdropper.UntilEcho(Client, Server.Address!);

    public BackgroundProcess Send() => Client.Start(Eavesdropper.Datagrams, "send", Server.Address!).Says("running");

    /// <summary>Replaces keys under traffic, and fails if a datagram is lost.</summary>
    public void Rotate(string which)
    {
        UntilKeys(Manager);
        UntilEcho();
        var sender = Send();
        Assert.Contains("is in use", Manager.Cli("tunnel", "rotate", which).Output, StringComparison.Ordinal);
        Assert.Matches(@"sent \d\d+ lost 0\b", sender.End());
    }

    public void Dispose()
    {
        Judge.Dispose();
        Cluster.Dispose();
    }
}
