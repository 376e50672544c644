namespace OverlayNet.TestHarness.Tunnels;

/// <summary>Random schedules of faults under marked traffic. Nothing may be readable, and the network must work after each.</summary>
public sealed class TunnelFaults
{
    private const int Kinds = 8;
    private readonly EncryptedCluster _world;
    private readonly Random _random;
    private string _address;
    private bool _thirdIsMember = true;

    private TunnelFaults(EncryptedCluster world, int seed) => (_world, _random, _address) = (world, new(seed), world.Server.Node.Address);

    /// <summary>Every kind has its turn, and a random one strikes before it has healed.</summary>
    /// <returns>What the judge saw.</returns>
    public static string Run(int schedules, int seed) => Run(schedules, seed, (schedule, random) => random.Next(Kinds));

    /// <summary>Each kind once, in pairs.</summary>
    /// <returns>What the judge saw.</returns>
    public static string RunEachKind(int seed) => Run(Kinds / 2, seed, (schedule, _) => schedule + (Kinds / 2));

    private static string Run(int schedules, int seed, Func<int, Random, int> secondKind)
    {
        using var world = new EncryptedCluster(3);
        var faults = new TunnelFaults(world, seed);
        world.Send();
        for (var schedule = 0; schedule < schedules; schedule++)
        {
            faults.Strike(schedule % Kinds);
            faults.Strike(secondKind(schedule, faults._random));
            world.UntilEcho();
            Assert.True(world.Judge.Readable == 0, $"readable packets after schedule {schedule} of seed {seed}");
        }
        Assert.NotEqual(0, world.Judge.Encrypted);
        return $"{schedules} schedules: {world.Judge.Encrypted} encrypted packets, {world.Judge.Readable} readable";
    }

    private void Strike(int kind)
    {
        var node = _world.Cluster.Nodes[_random.Next(2)];
        switch (kind)
        {
            case 0:
                node.Kill();
                node.Start();
                break;
            case 1:
                // As an upgrade does it.
                node.Stop();
                node.Start();
                break;
            case 2:
                EncryptedCluster.DeleteDevices(node);
                break;
            case 3:
                Commands.In(node.Netns, "nft", "flush", "ruleset").Succeeded();
                Commands.In(EncryptedCluster.TunnelOf(node), "ip", "-6", "route", "flush", "default");
                break;
            case 4:
                _world.Rotate(node.Name);
                break;
            case 5:
                LeaveOrJoin(_world.Cluster.Nodes[2]);
                break;
            case 6:
                Commands.In(_world.Cluster.Lan, "ip", "link", "set", $"n{node.Index}", "nomaster").Succeeded();
                Assert.NotEqual(0, _world.Client.Exec(Eavesdropper.Datagrams, "once", _world.Server.Address!, "100").Code);
                Commands.In(_world.Cluster.Lan, "ip", "link", "set", $"n{node.Index}", "master", "br0").Succeeded();
                break;
            default:
                Move(_world.Server.Node);
                break;
        }
    }

    private void LeaveOrJoin(ClusterNode node)
    {
        if (_thirdIsMember)
            Wait.Until($"{node.Name} has left", () => node.TryCli("leave").Code == 0);
        else
            node.Cli("join", "--token", _world.Manager.Cli("token", "show", "--quiet", "worker").Text, _world.Manager.Address);
        _thirdIsMember = !_thirdIsMember;
    }

    private void Move(ClusterNode node)
    {
        var (next, configuration) = (_address == node.Address ? "192.0.2.102" : node.Address, $"{node.Directory}/config.yaml");
        Commands.In(node.Netns, "sh", "-ec",
            $"ip addr del {_address}/24 dev eth0; ip addr add {next}/24 dev eth0; ip route replace default via 192.0.2.254").Succeeded();
        File.WriteAllText(configuration, File.ReadAllText(configuration).Replace(_address, next, StringComparison.Ordinal));
        node.Stop();
        node.Start();
        _address = next;
        Wait.Until($"{node.Name} is at {next}", () => _world.Manager.Cli("node", "ls").Output.Contains($"{next} ", StringComparison.Ordinal));
    }
}
