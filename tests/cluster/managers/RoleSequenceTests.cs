using System.Collections.Concurrent;
using System.Globalization;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Managers;

namespace OverlayNet.ClusterTests.Managers;

/// <summary>
/// Random promotions, demotions, removals and departures without pauses, while one node is slow, stopped or cut off. When the fault ends,
/// the cluster must accept changes without any repair, and have every acknowledged write.
/// </summary>
public sealed class RoleSequenceTests(ITestOutputHelper output)
{
    private const int Nodes = 4, CommandsPerSequence = 5;
    private static readonly string[] Verbs = ["promote", "demote", "rm", "leave"], Faults = ["slow", "stopped", "off", "cut off"];
    private readonly ConcurrentDictionary<string, int> _counts = new();

    [Fact]
    public void The_registry_survives_a_few_sequences() => Run(seed: 1, sequences: 2);

    /// <summary>OVERLAYNET_SOAK_SEED repeats a run's choices.</summary>
    [Fact]
    [Trait("Category", "Soak")]
    public void The_registry_survives_fifty_sequences()
    {
        var seed = int.Parse(Environment.GetEnvironmentVariable("OVERLAYNET_SOAK_SEED") ?? $"{Random.Shared.Next(1_000_000)}",
            CultureInfo.InvariantCulture);
        Parallel.For(0, 5, new ParallelOptions { MaxDegreeOfParallelism = 3 }, cluster => Run(seed + cluster, sequences: 10));
        output.WriteLine($"seed {seed}: {string.Join(", ", _counts.OrderBy(count => count.Key).Select(c => $"{c.Key} {c.Value}"))}");
        Assert.All(Verbs.Concat(Faults), name => Assert.InRange(_counts.GetValueOrDefault(name), 5, int.MaxValue));
    }

    private static List<JsonNode> Members(ClusterNode node) => [.. node.TryGet("/v1/nodes")?.AsArray().OfType<JsonNode>() ?? []];

    private static bool IsManager(List<JsonNode> members, ClusterNode node) =>
        members.Exists(member => (string?)member["name"] == node.Name && (string?)member["role"] == "manager");

    /// <returns>What ends the fault.</returns>
    private static Action Begin(string fault, ClusterNode node)
    {
        switch (fault)
        {
            case "stopped":
                node.Stop();
                return node.Start;
            case "off":
                node.PowerOff();
                return node.Boot;
            case "cut off":
                return ManagersCluster.CutOff(node);
        }
        var stop = new CancellationTokenSource();
        var throttle = Task.Run(() =>
        {
            while (!stop.IsCancellationRequested)
            {
                var processes = Commands.Run("ip", "netns", "pids", node.Netns).Lines;
                Commands.Run("kill", ["-STOP", .. processes]);
                stop.Token.WaitHandle.WaitOne(700);
                Commands.Run("kill", ["-CONT", .. processes]);
                stop.Token.WaitHandle.WaitOne(300);
            }
        });
        return () =>
        {
            stop.Cancel();
            throttle.Wait();
            stop.Dispose();
        };
    }

    private void Count(string name) => _counts.AddOrUpdate(name, 1, (_, count) => count + 1);

    private void Run(int seed, int sequences)
    {
        var random = new Random(seed);
        using var world = Recovery.OneManager(workers: Nodes - 1);
        var (acknowledged, history) = (new ConcurrentBag<string>(), new ConcurrentQueue<string>());
        string Seen() => $"seed {seed}\n{string.Join('\n', history.TakeLast(25))}\n" + string.Join('\n',
            world.Nodes.SelectMany(node => File.ReadLines(node.LogFile).TakeLast(8).Select(line => $"{node.Name}: {line}")));
        for (var sequence = 0; sequence < sequences; sequence++)
        {
            var (fault, victim) = (Faults[random.Next(Faults.Length)], world.Nodes[random.Next(Nodes)]);
            var faultAt = random.Next(3);
            Action? end = null;
            for (var step = 0; step < CommandsPerSequence; step++)
            {
                if (step == faultAt)
                {
                    history.Enqueue($"{victim.Name} is {fault}");
                    end = Begin(fault, victim);
                    Count(fault);
                }
                var name = $"w{sequence}-{step}";
                var commands = Enumerable.Range(0, random.Next(4) == 0 ? 2 : 1).Select(_ => Choose(random, world.Nodes)).ToList();
                commands.Add((commands[0].Node, ["service", "create", "--network", Recovery.App, name]));
                Parallel.ForEach(commands, command =>
                {
                    var result = Commands.Run(TimeSpan.FromMinutes(6), $"{Tree.Out}/overlaynet",
                        ["--socket", command.Node.Socket, .. command.Words]);
                    history.Enqueue($"on {command.Node.Name}, {string.Join(' ', command.Words)}: {result.Code} {result.Error.Trim()}");
                    if (result.Code != 0)
                        return;
                    Count(command.Words is ["node", var verb, ..] ? verb : command.Words[0]);
                    if (command.Words[0] == "service")
                        acknowledged.Add(name);
                });
            }
            end!();
            history.Enqueue("the fault has ended");

            var manager = Rejoin(world.Nodes, Seen);
            var services = manager.CliJson("service", "ls").AsArray().Select(service => (string)service!["name"]!);
            Assert.True(!acknowledged.Except(services).Any(), $"lost: {string.Join(' ', acknowledged.Except(services))}\n{Seen()}");
        }
        Assert.NotEmpty(acknowledged);
    }

    /// <summary>A command on a node that takes itself for a manager, mostly about a node for which it makes sense.</summary>
    private static (ClusterNode Node, string[] Words) Choose(Random random, IReadOnlyList<ClusterNode> nodes)
    {
        var shuffled = nodes.OrderBy(_ => random.Next()).ToList();
        var (on, members) = shuffled.Select(node => (node, Members(node))).FirstOrDefault(one => IsManager(one.Item2, one.node),
            (shuffled[0], []));
        var verb = random.Next(members.Count(member => (string?)member["role"] == "manager") < 2 ? 12 : 8) switch
        {
            < 3 => "demote",
            3 => "rm",
            4 => "leave",
            _ => "promote",
        };
        var targets = nodes.OrderBy(node => IsManager(members, node) == (verb == "promote")).ThenBy(_ => random.Next())
            .Where(node => members.Count == 0 || members.Exists(member => (string?)member["name"] == node.Name))
            .Take(random.Next(3) == 0 ? 2 : 1).ToList();
        // The last node's 'leave' ends the cluster on purpose.
        if (verb == "leave")
            return members.Count > 2 ? (targets[0], ["leave"]) : (on, ["node", "promote", targets[0].Name]);
        return (on, ["node", verb, .. verb == "rm" ? ["--force"] : (string[])[], .. targets.Select(node => node.Name)]);
    }

    /// <summary>Waits until a manager accepts changes, and makes the nodes that are gone workers again.</summary>
    private static ClusterNode Rejoin(IReadOnlyList<ClusterNode> nodes, Func<string> seen)
    {
        ClusterNode? manager = null;
        Wait.Until("a manager accepts changes and all managers vote", () => (manager = nodes.FirstOrDefault(node =>
            IsManager(Members(node), node) && node.TryCli("node", "update", "--label-add", $"at={Guid.NewGuid():N}", node.Name).Code == 0
            && node.TryGet("/v1/managers") is { } report
            && report["managers"]!.AsArray().Count is var count && (int)report["voters"]! == count && (int)report["reachable"]! == count))
            is not null, Recovery.Limit, seen);
        var members = Members(manager!);
        foreach (var node in nodes.Where(node => !members.Exists(member => (string?)member["name"] == node.Name)))
        {
            Wait.Until($"{node.Name} has left", () => node.Status()["nodeId"] is null || node.TryCli("leave").Code == 0,
                Recovery.Limit, seen);
            Wait.Until($"{node.Name} has joined", () => node.TryCli("join", "--token", Recovery.Token(manager!), "--address", node.Address,
                "--name", node.Name, manager!.Address).Code == 0, Recovery.Limit, seen);
        }
        return manager!;
    }
}
