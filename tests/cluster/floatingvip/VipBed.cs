using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>A cluster of three nodes for a floating VIP named front. Node 1 is the manager; the other two are meant to hold it.</summary>
internal sealed class VipBed(Cluster cluster) : IDisposable
{
    public const string Vip4 = "192.0.2.100", Vip6 = "2001:db8:2::100";

    public VipBed() : this(Cluster.Start(3))
    {
    }

    public Cluster Cluster => cluster;

    public ClusterNode Manager => cluster.Nodes[0];

    public ClusterNode First => cluster.Nodes[1];

    public ClusterNode Second => cluster.Nodes[2];

    public static string Ip(ClusterNode node, params string[] arguments) =>
        Commands.Run("ip", ["-n", node.Netns, .. arguments]).Succeeded().Output;

    public static bool Has(ClusterNode node, string address = Vip4) =>
        Ip(node, "-br", "addr").Contains($" {address}/", StringComparison.Ordinal);

    /// <returns>Null while the node does not know the floating VIP.</returns>
    public static JsonNode? Explain(ClusterNode node) =>
        node.TryCli("vip", "explain", "--json", "front") is { Output.Length: > 0 } result ? JsonNode.Parse(result.Output)![0] : null;

    public static void AwaitState(ClusterNode node, string state) => Wait.Until($"{node.Name} is {state}",
        () => (string?)Explain(node)?["state"] == state, TimeSpan.FromSeconds(60), () => $"{Explain(node)}");

    public static IEnumerable<string> Alarms(ClusterNode node)
    {
        var explained = Explain(node)!;
        return explained["alarms"]!.AsArray().GetValues<string>().Except(explained["remarks"]!.AsArray().GetValues<string>());
    }

    public void Create(string mode, params string[] more) => Manager.Cli(
    [
        "vip", "create", "--mode", mode, "--address", $"{Vip4}/24", "--vrid", "51", "--interface", "eth0", "--priority", "node2=150",
        "--priority", "node3=100", "--advert", "300", .. more, "front",
    ]);

    public void AwaitOwner(ClusterNode owner, string address = Vip4) => Wait.Until($"only {owner.Name} has {address}",
        () => cluster.Nodes.All(node => Has(node, address) == (node == owner)), TimeSpan.FromSeconds(60), () => $"{Explain(owner)}");

    /// <summary>Stops the switch from forwarding between the two holders. Both keep their carrier, and reach everybody else.</summary>
    public void Separate(bool on)
    {
        foreach (var port in new[] { "n2", "n3" })
            Commands.AsRootIn(cluster.Lan, "bridge", "link", "set", "dev", port, "isolated", on ? "on" : "off").Succeeded();
    }

    public string Script(string name, string text)
    {
        var path = $"{cluster.Directory}/{name}";
        File.WriteAllText(path, text);
        Commands.Run("chmod", "755", path).Succeeded();
        return path;
    }

    public void Dispose() => cluster.Dispose();
}
