using System.Text.RegularExpressions;
using static OverlayNet.TestHarness.Managers.Recovery;

namespace OverlayNet.TestHarness.Tunnels;

/// <summary>Two sites whose traffic passes through gateways.</summary>
public static class Gateways
{
    public const string NoneLost = @"sent \d\d+ lost 0\b";

    /// <summary>In each site, the node without the client or server is the gateway. Only neighbours on that path exchange UDP.</summary>
    /// <returns>The VIP of the import.</returns>
    public static string Use(Sites sites)
    {
        var (home, other) = (sites[1], sites[2]);
        Sites.Cut(home.Nodes, [other.Server.Node], "meta l4proto udp");
        Sites.Cut(home.Nodes.SkipLast(1), [other.Manager], "meta l4proto udp");
        // A key rotation would wait three minutes for the sessions from before the cut to end.
        foreach (var node in new[] { home.Manager, other.Server.Node })
            EncryptedCluster.DeleteDevices(node);
        // Gateways come after the outage. A route that answered before it could be chosen first and withdrawn later.
        Sites.UntilRoutes([home.Manager], other.Server.Node, "none");
        foreach (var (site, gateway) in new[] { (home, home.Nodes[^1]), (other, other.Manager) }.Where(one => one.Item1.Nodes.Count > 1))
            site.Manager.Cli("node", "update", "--label-add", "overlaynet.gateway=true", gateway.Name);
        Sites.UntilRoutes(home.Nodes, other.Server.Node, "gateway");
        Sites.UntilRoutes([other.Server.Node], home.Manager, "gateway");
        var vip = home.Client.Exec("dig", "+short", "web-dc2").Text;
        Eavesdropper.UntilEcho(home.Client, vip);
        return vip;
    }

    public static void RotateKeysWithoutLoss(bool onBothSides)
    {
        using var sites = new Sites(onBothSides ? 2 : 1, 2);
        var (home, other) = (sites[1], sites[2]);
        var vip = Use(sites);
        var sender = home.Client.Start(Eavesdropper.Datagrams, "send", vip).Says("running");

        home.Manager.Cli("tunnel", "rotate", "--all", "--detach");
        Assert.Contains("number 2 is in use", other.Manager.Cli("tunnel", "rotate", "--all").Output, StringComparison.Ordinal);

        foreach (var node in sites.Cluster.Nodes)
            Wait.Until($"{node.Name} has finished", () => node.Get("/v1/tunnel") is var own && (int)own["generation"]! == 2
                && own["rotation"] is null, Limit, () => Status(node));
        Array.ForEach([home, other], site => Converge(site.Manager, site.Nodes));
        var report = sender.End();
        Assert.True(Regex.IsMatch(report, NoneLost), report);
        home.UntilWay(other, "gateway");
        Assert.Matches(@"peers connected, [12] reached through a gateway", Status(home.Manager));
    }
}
