using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Failover;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>Host A or B of a <see cref="KeepalivedScenario"/>, which runs either keepalived or the daemon.</summary>
public sealed class ScenarioHost : IDisposable
{
    private const UnixFileMode Executable = (UnixFileMode)0b111_101_101, Writable = (UnixFileMode)0b110_110_110;
    private readonly string _directory = Directory.CreateTempSubdirectory("onvt-").FullName;
    private readonly string _serverName = $"srv{Guid.NewGuid():N}"[..12];
    private readonly bool _runsKeepalived;
    private Keepalived? _keepalived;
    private BackgroundProcess? _server;

    /// <summary>The host is healthy, and neither keepalived nor the daemon is started.</summary>
    public ScenarioHost(string name, ClusterNode node, ClusterNode peer, KeepalivedScenario scenario, bool runsKeepalived)
    {
        (Name, Node, _runsKeepalived) = (name, node, runsKeepalived);
        var link = name == "A" ? "lan0" : "ens18";
        Ip("link add wan type veth peer name cable", "link set cable up", $"link add {link} up link eth0 type macvlan mode bridge",
            $"addr add 198.18.0.{node.Index}/24 dev {link}");
        File.SetUnixFileMode(_directory, Executable);
        Write("calls", "", Writable);
        Write("check", $"#!/bin/sh\ntest -e {_directory}/ok\n", Executable);
        Write("record", $"#!/bin/sh\nIFS='|'\necho \"$* as $(id -un) $(id -Gn)\" >>{_directory}/calls\n", Executable);
        File.Copy("/usr/bin/sleep", PathOf(_serverName));
        var lines = scenario.Text.Split('\n').Select(line => line.Replace($"@{name} ", "", StringComparison.Ordinal));
        File.WriteAllLines(Configuration,
        [
            $"$DIR={_directory}", $"$SERVER={_serverName}", $"$LINK={link}", $"$PEER={peer.Address}",
            .. lines.Where(line => !line.StartsWith('@')),
        ]);
        SetHealthy(true);
    }

    public string Name { get; }
    public ClusterNode Node { get; }
    public string Configuration => PathOf("keepalived.conf");

    public bool HasAddress =>
        Commands.Run("ip", "-n", Node.Netns, "-br", "addr").Output.Contains($" {KeepalivedScenario.Address}/", StringComparison.Ordinal);

    /// <summary>The notify calls so far. Different scripts run side by side, so only the calls of each one are in order.</summary>
    public IEnumerable<string> Calls => File.ReadAllLines(PathOf("calls"))
        .OrderBy(call => string.Join('|', call.Split(' ')[0].Split('|').Take(3)), StringComparer.Ordinal);

    public string Log => _runsKeepalived ? string.Join('\n', _keepalived?.Log ?? []) : Node.Log;

    public void Start()
    {
        if (_runsKeepalived)
            _keepalived = new Keepalived($"/run/netns/{Node.Netns}", File.ReadAllText(Configuration));
        else
            Node.Start();
    }

    public void Stop()
    {
        if (_runsKeepalived)
            _keepalived!.Dispose();
        else
            Node.Stop();
    }

    public void SetLink(bool isUp) => Ip($"link set eth0 {(isUp ? "up" : "down")}");

    /// <summary>Changes everything that a scenario may track.</summary>
    public void SetHealthy(bool isHealthy)
    {
        foreach (var path in new[] { PathOf("ok"), PathOf("ok, really") })
        {
            if (isHealthy)
                File.WriteAllText(path, "");
            else
                File.Delete(path);
        }
        File.WriteAllText(PathOf("level"), isHealthy ? "0\n" : "1\n");
        Ip($"link set wan {(isHealthy ? "up" : "down")}");
        _server?.Dispose();
        _server = isHealthy ? BackgroundProcess.InHost(PathOf(_serverName), "3600") : null;
    }

    public void Dispose()
    {
        _keepalived?.Dispose();
        _server?.Dispose();
        Scratch.Remove(_directory);
    }

    private string PathOf(string file) => Path.Combine(_directory, file);

    private void Write(string file, string text, UnixFileMode mode)
    {
        File.WriteAllText(PathOf(file), text);
        File.SetUnixFileMode(PathOf(file), mode);
    }

    private void Ip(params string[] commands)
    {
        foreach (var command in commands)
            Commands.Run("ip", ["-n", Node.Netns, .. command.Split(' ')]).Succeeded();
    }
}
