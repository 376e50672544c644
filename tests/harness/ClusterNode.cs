using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace OverlayNet.TestHarness;

/// <summary>A node: a namespace on the underlay and the daemon in it.</summary>
public sealed class ClusterNode
{
    private static readonly TimeSpan ApiTimeout = TimeSpan.FromSeconds(60);
    private readonly Cluster _cluster;

    internal ClusterNode(Cluster cluster, int index)
    {
        _cluster = cluster;
        Index = index;
    }

    /// <summary>From 1.</summary>
    public int Index { get; }

    public string Name => $"node{Cluster.Number(Index)}";

    public string Netns => $"{_cluster.Prefix}n{Cluster.Number(Index)}";

    public string Address => $"192.0.2.{Cluster.Number(Index)}";

    public string Address6 => $"2001:db8:2::{Cluster.Number(Index)}";

    public string Directory => $"{_cluster.Directory}/nodes/{Cluster.Number(Index)}";

    public string Socket => $"{Directory}/api.sock";

    public string State => $"{Directory}/state";

    public string LogFile => $"{Directory}/daemon.log";

    public string Log => File.ReadAllText(LogFile);

    public int Pid => int.Parse(File.ReadAllText($"{Directory}/daemon.pid"), System.Globalization.CultureInfo.InvariantCulture);

    /// <summary>Names of the namespaces that this node's daemon has made.</summary>
    public IReadOnlyList<string> NetworkNamespaces
    {
        get
        {
            var prefix = $"on-{Id[..6]}-";
            return [.. System.IO.Directory.EnumerateFiles("/run/netns").Select(Path.GetFileName).OfType<string>()
                .Where(name => name.StartsWith(prefix, StringComparison.Ordinal)).Order(StringComparer.Ordinal)];
        }
    }

    public string Id => field ??= (string)Status()["nodeId"]!;

    public string NetworkNamespace(string network) => $"on-{Id[..6]}-{network}";

    /// <summary>Adds lines to the configuration of its daemon, which takes them when it starts.</summary>
    public void Configure(params IEnumerable<string> settings) => File.AppendAllLines($"{Directory}/config.yaml", settings);

    /// <summary>Where its daemon and its command line are: another release than the one under test, or that one again (null). Taken when it
    /// starts.</summary>
    public string? Programs
    {
        get => File.Exists(ProgramsFile) ? File.ReadAllText(ProgramsFile) : null;
        set
        {
            if (value is null)
                File.Delete(ProgramsFile);
            else
                File.WriteAllText(ProgramsFile, value);
        }
    }

    private string ProgramsFile => $"{Directory}/programs";

    public void Start() => Cluster.Script("start", _cluster.Directory, Cluster.Number(Index));

    /// <summary>SIGTERM, and waits for its end.</summary>
    public void Stop() => Cluster.Script("stop", _cluster.Directory, Cluster.Number(Index));

    /// <summary>Upgrades or downgrades the daemon.</summary>
    /// <param name="programs">As <see cref="Programs"/>.</param>
    public void RestartWith(string? programs)
    {
        Stop();
        Programs = programs;
        Start();
    }

    /// <summary>SIGKILL, and waits for its end.</summary>
    public void Kill() => Cluster.Script("kill", _cluster.Directory, Cluster.Number(Index));

    /// <summary>Ends its processes and its kernel state. The caller removes its containers.</summary>
    public void PowerOff() => Cluster.Script("power-off", _cluster.Directory, Cluster.Number(Index));

    /// <summary>After <see cref="PowerOff"/>: a new kernel state, and the daemon.</summary>
    public void Boot()
    {
        Cluster.Script("power-on", _cluster.Directory, Cluster.Number(Index));
        Start();
    }

    public void DeleteCachedState()
    {
        File.Delete($"{State}/snapshot.json");
        File.Delete($"{Socket}.snapshot.json");
    }

    /// <summary>Takes a snapshot of its state directory, as of a running virtual machine.</summary>
    /// <param name="others">Their disks are saved at the same moment.</param>
    public void SaveDisk(params ClusterNode[] others) =>
        Cluster.Script(["save-disk", _cluster.Directory, .. others.Prepend(this).Select(node => Cluster.Number(node.Index))]);

    public void RevertDisk() => Cluster.Script("revert-disk", _cluster.Directory, Cluster.Number(Index));

    /// <summary>The program against this node's daemon, whatever comes of it.</summary>
    public CommandResult TryCli(params IEnumerable<string> arguments) =>
        Commands.Run(Path.Combine(Programs ?? Tree.Out, "overlaynet"), ["--socket", Socket, .. arguments]);

    /// <summary>Throws if the command fails. A running daemon's <c>status</c> with a failed part is a result, not a failure.</summary>
    public CommandResult Cli(params IEnumerable<string> arguments) => TryCli(arguments) is var result
        && arguments.First() == "status" && result.Code == 1 && Regex.IsMatch(result.Output, @"(?m)^\W*[Dd]aemon\W+running")
            ? result
            : result.Succeeded();

    public CommandResult Probe(string route) => TryCli("status", "--probe", route);

    public JsonNode CliJson(params IEnumerable<string> arguments) => JsonNode.Parse(Cli([.. arguments, "--json"]).Output)!;

    /// <summary>Asks the API, which costs less than starting the CLI. Use this unless the CLI is under test.</summary>
    /// <exception cref="HttpRequestException">The daemon does not run, or has refused.</exception>
    public JsonNode Get(string path)
    {
        using var api = new NodeApi(this, ApiTimeout);
        return api.Get(path).Body;
    }

    /// <returns>Null if the daemon does not run, refuses or does not answer.</returns>
    public JsonNode? TryGet(string path)
    {
        try
        {
            return Get(path);
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException)
        {
            return null;
        }
    }

    /// <summary>
    /// Reads the registry, and returns when this node has applied what the answer shows. Use this before sending traffic: a node knows a
    /// change a moment before its kernel has it.
    /// </summary>
    public JsonNode GetApplied(string path)
    {
        using var api = new NodeApi(this, ApiTimeout);
        var (body, revision) = api.Get(path);
        Wait.Until($"{Name} has applied revision {revision}", () => (long)Status()["appliedRevision"]! >= revision);
        return body;
    }

    public JsonNode Status() => Get("/v1/status");

    /// <summary>Everything of this node and its networks that a restart must not change. Counters and timers are left out.</summary>
    public string KernelDump() => Dump.Of([Netns, .. NetworkNamespaces]);
}
