using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Firewall;

/// <summary>One packet or connection to try: the rest of a probe of tools/lib/reach.py, after its tag.</summary>
public sealed record Probe(string Name, string Netns, string What)
{
    public const int Port = 2222;

    /// <summary>Sent by nobody instead of root.</summary>
    public bool Unprivileged { get; init; }

    public static Probe To(string name, string netns, string address, int port = Port) => new(name, netns, $"port,{address},{port}");

    public static Probe Forged(string name, string netns, string source, string address) =>
        new(name, netns, $"from,{source},{address},{Port}");

    public static Probe Vxlan(string name, string netns, string node, int vni, Container target, string source = "") =>
        new(name, netns, $"vxlan,{source},{node},{vni},{Hosts.MacOf(target.Netns)},{target.Address},{Port}");
}

/// <summary>Listeners in namespaces, and which probes get to any of them. One datagram is enough: no reply is needed.</summary>
public sealed class Reach : IDisposable
{
    private static readonly string Program = Tree.Library("reach.py");
    private readonly List<(string Netns, BackgroundProcess Process)> _servers = [];
    private int _round;

    public Reach Listen(params IEnumerable<string> namespaces)
    {
        var started = namespaces.Select(netns => (netns, BackgroundProcess.In(netns, Program, "serve", $"{Probe.Port}"))).ToList();
        _servers.AddRange(started);
        started.ForEach(server => server.Item2.Says("running"));
        return this;
    }

    /// <summary>Tries each probe once.</summary>
    /// <returns>The names of those that arrived, in order.</returns>
    public List<string> Arrived(params IEnumerable<Probe> probes)
    {
        var round = $"{++_round}/";
        var senders = probes.GroupBy(probe => (probe.Netns, probe.Unprivileged)).Select(group => new Thread(() => Commands.AsRootIn(
            group.Key.Netns, "env",
                [.. Runner(group.Key.Unprivileged), "send", .. group.Select(probe => $"{round}{probe.Name},{probe.What}")])))
            .ToList();
        senders.ForEach(sender => sender.Start());
        senders.ForEach(sender => sender.Join());
        // A listener has printed what came before a later datagram once it has printed that one.
        foreach (var (netns, process) in _servers)
        {
            Commands.AsRootIn(netns, "bash", "-c", $"echo -n end{round} >/dev/udp/127.0.0.1/{Probe.Port}").Succeeded();
            process.Says($"end{round}");
        }
        return
        [
            .. _servers.SelectMany(server => server.Process.Output.Split('\n'))
            .Where(line => line.StartsWith(round, StringComparison.Ordinal))
                .Select(line => line[round.Length..]).Distinct().Order(StringComparer.Ordinal),
        ];
    }

    /// <summary>Asserts that exactly the first probes arrive, at one attempt.</summary>
    public void AssertOnly(IEnumerable<Probe> open, params IEnumerable<Probe> closed) =>
        Assert.Equal(open.Select(probe => probe.Name).Order(StringComparer.Ordinal), Arrived([.. open, .. closed]));

    public void Until(params Probe[] probes) =>
        Wait.Until($"{string.Join(", ", probes.Select(probe => probe.Name))} arrive", () => Arrived(probes).Count == probes.Length);

    public void Dispose() => _servers.ForEach(server => server.Process.Dispose());

    private static string[] Runner(bool unprivileged) => unprivileged
        ? ["setpriv", "--reuid", ClientUser.Id, "--regid", ClientUser.Id, "--clear-groups", "/usr/bin/python3", "-c",
            File.ReadAllText(Program)]
        : [Program];
}
