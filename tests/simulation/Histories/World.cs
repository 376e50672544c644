using OverlayNet.Daemon.Registry;
using OverlayNet.Simulation.Daemons;
using OverlayNet.Simulation.Machines;

namespace OverlayNet.Simulation.Histories;

/// <param name="Invariant">One word, by which two runs count as the same failure.</param>
internal sealed record Violation(string Invariant, string Detail);

/// <summary>The cluster of one history.</summary>
internal sealed class World
{
    private readonly bool _isTraced;
    private HashCode _trace;

    public World(int hosts, string directory, bool isTraced)
    {
        (Lan, Directory, _isTraced) = (new Lan(hosts, directory), directory, isTraced);
        Hosts = Lan.Machines.ConvertAll(machine => new Host(Lan, machine, isTraced));
    }

    public Lan Lan { get; }

    /// <summary>Has the hosts' disks, and the backups that were copied off them.</summary>
    public string Directory { get; }

    public List<Host> Hosts { get; }

    public Ledger Ledger { get; } = new();

    /// <summary>The first one ends the history.</summary>
    public Violation? Violation { get; private set; }

    /// <summary>Why the last command that failed did.</summary>
    public string Refusal { get; private set; } = "";

    /// <summary>Of everything that was noted. Two runs of a history give the same.</summary>
    public int Fingerprint => _trace.ToHashCode();

    public TimeSpan Now => Lan.Clock.Elapsed;

    /// <summary>The hosts whose daemons run as members.</summary>
    public List<Host> Members => Hosts.FindAll(host => host.Daemon is not null);

    public List<Host> Managers => Hosts.FindAll(host => host.Daemon?.Manager is not null);

    /// <summary>The manager with the latest generation among those whose store works.</summary>
    public Host? Serving => Managers.Where(host => host.Daemon!.Manager is { IsWorking: true, StoreProblem: null })
        .MaxBy(host => host.Daemon!.Registry!.Current.Incarnation);

    /// <summary>Every host runs, and nothing is in the way between them.</summary>
    public bool IsWhole =>
        Hosts.TrueForAll(host => host is { IsRunning: true, Machine: { ClosedPorts: [], Latency.Ticks: 0 }, Disk.IsFull: false });

    public void Note(string text)
    {
        _trace.Add((Now, text.Replace(Directory, "", StringComparison.Ordinal)));
        if (_isTraced)
            Console.WriteLine($"{Now.TotalSeconds,7:0.0} {text}");
    }

    /// <summary>A second registry may exist from now on, which does not know the running containers.</summary>
    public void NoteSplit()
    {
        Ledger.SplitAt = Now;
        Ledger.Forgettable.UnionWith(Hosts.SelectMany(host => host.Containers.Keys));
    }

    public void Fail(string invariant, string detail)
    {
        if (Violation is null)
            Note($"VIOLATION of {invariant}: {detail}");
        Violation ??= new Violation(invariant, detail);
    }

    public Task<bool> RunAsync(double seconds, Func<bool>? until = null) =>
        Lan.Clock.RunAsync(TimeSpan.FromSeconds(seconds), () => Violation is not null || until?.Invoke() == true);

    /// <summary>Starts a command, which may fail as commands do.</summary>
    /// <returns>Whether it succeeded. Never completes if its daemon is killed.</returns>
    public async Task<bool> CommandAsync(Host host, string command, Func<Task> run)
    {
        Note($"{host.Name}$ {command}");
        try
        {
            await run();
            Note($"{host.Name}$ {command}: done");
            return true;
        }
        catch (Exception e) when (e is RegistryException { Status: not 500 } or HttpRequestException or IOException
            || (e is UnauthorizedAccessException && host.Disk.IsFull))
        {
            Refusal = $"{e.Message}; {(e as RegistryException)?.Error.Remedy}";
            Note($"{host.Name}$ {command}: {e.Message}");
        }
        catch (Exception e)
        {
            Fail("no-crash", $"{host.Name}$ {command}: {e}");
        }
        return false;
    }
}
