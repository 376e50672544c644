namespace OverlayNet.TestHarness.Tunnels;

/// <summary>What joined data centres must do, with the tunnel in userspace and in the kernel alike.</summary>
public static class Drills
{
    /// <summary>TCP, UDP and packets larger than the tunnel's MTU, over both families, between equal addresses.</summary>
    public static void Traffic(Sites sites)
    {
        var (home, other) = (sites[1], sites[2]);
        Assert.Equal((home.Client.Address, home.Server.Address), (other.Client.Address, other.Server.Address));
        using var judge = new Eavesdropper(sites.Cluster);
        foreach (var (family, type) in new[] { ("-4", "A"), ("-6", "AAAA") })
        {
            home.UntilAnswered("web.app.dc2.overlay.internal", other, family);
            var vip = home.Client.Exec("dig", "+short", type, "web.app.dc2.overlay.internal").Text;
            foreach (var bytes in new[] { 100, 1400, 6000 })
                Eavesdropper.UntilEcho(home.Client, vip, bytes);
        }
        Assert.Contains("NXDOMAIN", home.Client.Exec("dig", "db.app.dc2.overlay.internal").Output, StringComparison.Ordinal);
        Assert.NotEqual(0, judge.Encrypted);
        Assert.Equal(0, judge.Readable);
        Assert.All(sites.Cluster.Nodes, node => Assert.DoesNotMatch("failures.*ways to data centres", node.TryCli("status").Output));
    }

    /// <summary>dc3 is cut off, loses its managers, dies and comes back; nobody's own traffic or writes notice.</summary>
    public static void LossOfASite(Sites sites)
    {
        var (home, second, third) = (sites[1], sites[2], sites[3]);
        home.Manager.Cli("service", "update", "--failover", "dc3,dc2", "web");
        List<SteadyClient> steady = [home.Client.AskSteadily($"http://{home.Server.Address}/"), third.Client.AskSteadily("http://web/")];
        home.Manager.Cli("endpoint", "drain", "--detach", home.Server.Name);
        home.UntilAnswered("web", third);

        Sites.Cut(home.Nodes, third.Nodes);
        OnlyAnsweredBy(second);
        foreach (var site in new[] { home, third })
            site.Manager.Cli("network", "create", "while-cut");
        Wait.Until("dc3 is silent", () => home.Manager.Cli("peer", "ls").Output.Contains("unreachable for", StringComparison.Ordinal));
        var all = home.Manager.Cli("service", "ls", "--dc", "all");
        Assert.Matches("(?s)dc1:.*dc2:.*dc3 is missing", all.Output + all.Error);
        Assert.Matches("peer.path dc3", home.Manager.TryCli("doctor").Output);
        sites.Heal();
        OnlyAnsweredBy(third);
        steady.ForEach(NothingFailed);

        var tunnel = EncryptedCluster.TunnelOf(third.Server.Node);
        var across = home.Client.AskSteadily("http://web/");
        foreach (var node in third.Nodes)
            node.Kill();
        Wait.Until("dc3 is silent", () => home.Manager.Cli("peer", "ls").Output.Contains("unreachable for", StringComparison.Ordinal));
        OnlyAnsweredBy(third);
        NothingFailed(across);
        EncryptedCluster.DeleteDevicesIn(tunnel);
        OnlyAnsweredBy(second);
        foreach (var node in third.Nodes)
            node.Start();
        OnlyAnsweredBy(third);

        void OnlyAnsweredBy(Site site)
        {
            home.UntilAnswered("web", site);
            Assert.All(home.Client.Ask("http://web/", 20), answer => Assert.StartsWith(site.Server.Name, answer, StringComparison.Ordinal));
        }
    }

    /// <summary>The exporter ends it while the importer can neither hear of it nor stop sending.</summary>
    public static void Removal(Sites sites)
    {
        var (home, other) = (sites[1], sites[2]);
        var vip = home.Client.Exec("dig", "+short", "web-dc2").Text;
        home.UntilAnswered(vip, other);
        home.Manager.Kill();
        other.Manager.Cli("peer", "rm", "dc1");
        Wait.Until("the tunnel is gone", () => !File.Exists($"/run/netns/{EncryptedCluster.TunnelOf(other.Server.Node)}"));
        Assert.Equal("", home.Ask(vip));
        Assert.DoesNotContain("peering", other.Manager.Cli("service", "inspect", "web").Output, StringComparison.Ordinal);

        home.Manager.Start();
        Wait.Until("it is told", () => home.Manager.Cli("peer", "ls").Output.Contains("was removed", StringComparison.Ordinal));
        home.Manager.Cli("peer", "rm", "dc2");
        Wait.Until("the name is gone", () => home.Client.Exec("dig", "+short", "web.app.dc2.overlay.internal").Text == "");
    }

    public static void NothingFailed(SteadyClient client)
    {
        var result = client.Finish();
        Assert.True(result is { Ok: > 0, Failed: 0, HeldError: null }, $"{string.Join('\n', result.Errors)} {result.HeldError}");
    }
}
