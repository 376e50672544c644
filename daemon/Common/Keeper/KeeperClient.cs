using System.Diagnostics;
using Microsoft.Win32.SafeHandles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Keeper;

/// <summary>
/// The daemon's side of the keeper: starts it when it is not there, takes over what it holds, and replaces it when it dies. For that it
/// has a descriptor of its own of everything the keeper is to hold. Safe for concurrent use.
/// </summary>
internal sealed class KeeperClient : IDisposable
{
    private const string Name = "keeper";
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(10);

    // A service manager starts its unit again within this time; a second keeper beside it would be found by nobody.
    private static readonly TimeSpan UnitRestart = TimeSpan.FromSeconds(3);
    private readonly string _socketPath;
    private readonly Action<string> _spawn;
    private readonly Dictionary<string, SafeFileHandle> _held = [];
    private readonly PollSet _poll = new();
    private readonly Lock _gate = new();
    private readonly Thread _watch;
    private DescriptorChannel _channel;
    private volatile bool _stopping;

    private KeeperClient(string socketPath, Action<string> spawn)
    {
        (_socketPath, _spawn) = (socketPath, spawn);
        _channel = Connect(TimeSpan.Zero);
        foreach (var (name, descriptor) in List(_channel))
        {
            Inherited[name] = descriptor;
            _held[name] = DescriptorChannel.Duplicate(descriptor);
        }
        _watch = Supervisor.Thread(Name, Watch, () => _stopping);
    }

    /// <summary>What the predecessor left, by name; each belongs to whoever takes it out.</summary>
    public Dictionary<string, SafeFileHandle> Inherited { get; } = [];

    /// <param name="spawn">Starts a keeper that listens on a path; null: this program's own.</param>
    /// <exception cref="IOException">The keeper did not come up.</exception>
    public static KeeperClient Start(string socketPath, Action<string>? spawn = null)
    {
        var client = new KeeperClient(socketPath, spawn ?? Spawn);
        client._watch.Start();
        return client;
    }

    public void Put(string name, SafeFileHandle descriptor)
    {
        lock (_gate)
        {
            if (_held.Remove(name, out var before))
                before.Dispose();
            _held[name] = DescriptorChannel.Duplicate(descriptor);
            Tell($"put {name}", descriptor);
        }
    }

    public void Drop(string name)
    {
        lock (_gate)
        {
            if (_held.Remove(name, out var dropped))
                dropped.Dispose();
            Tell($"drop {name}");
        }
    }

    /// <summary>Ends the keeper: the node leaves the cluster, nothing is to be handed on.</summary>
    public void Quit()
    {
        lock (_gate)
        {
            _stopping = true;
            Tell("quit");
        }
    }

    public void Dispose()
    {
        _stopping = true;
        _poll.Wake();
        _watch.Join();
        _poll.Dispose();
        _channel.Dispose();
        foreach (var descriptor in _held.Values)
            descriptor.Dispose();
    }

    /// <summary>A keeper that has just died is told nothing: its successor gets everything.</summary>
    private void Tell(string message, SafeFileHandle? descriptor = null)
    {
        try
        {
            _channel.Send(message, descriptor);
        }
        catch (KernelException) when (_channel.IsClosed)
        {
            // The watch has noticed, too.
        }
    }

    private void Watch()
    {
        while (!_stopping)
        {
            _poll.Wait([_channel.Descriptor], null);
            if (_stopping || !_channel.IsClosed)
                continue;
            var count = Replace();
            Supervisor.Report(Name, "",
                new IOException("the helper process that keeps sockets open across daemon restarts exited; a new helper now holds " +
                    $"the {count} file descriptors"));
        }
    }

    /// <returns>How many descriptors the new one holds.</returns>
    private int Replace()
    {
        var channel = Connect(Environment.GetEnvironmentVariable("NOTIFY_SOCKET") is null ? TimeSpan.Zero : UnitRestart);
        lock (_gate)
        {
            _channel.Dispose();
            _channel = channel;
            // It may be the old one, which has only lost the connection.
            foreach (var (name, descriptor) in List(channel))
            {
                descriptor.Dispose();
                if (!_held.ContainsKey(name))
                    channel.Send($"drop {name}");
            }
            foreach (var (name, descriptor) in _held)
                channel.Send($"put {name}", descriptor);
            return _held.Count;
        }
    }

    /// <param name="timeout">How long somebody else may take to start one.</param>
    private DescriptorChannel Connect(TimeSpan timeout)
    {
        var begun = Stopwatch.GetTimestamp();
        var spawned = false;
        while (true)
        {
            if (DescriptorChannel.TryConnect(_socketPath) is { } channel)
                return channel;
            var waited = Stopwatch.GetElapsedTime(begun);
            if (!spawned && waited >= timeout)
            {
                _spawn(_socketPath);
                spawned = true;
            }
            if (_stopping || waited > timeout + StartTimeout)
                throw new IOException(
                    $"the helper process that keeps sockets open across daemon restarts did not answer on {_socketPath} within " +
                        $"{StartTimeout.TotalSeconds:0} s");
            Thread.Sleep(5);
        }
    }

    private static List<(string Name, SafeFileHandle Descriptor)> List(DescriptorChannel channel)
    {
        var held = new List<(string, SafeFileHandle)>();
        channel.Send("list");
        while (channel.Receive() is var (text, descriptor) && text != "end")
        {
            if (descriptor is not null && text.StartsWith("has ", StringComparison.Ordinal))
                held.Add((text[4..], descriptor));
        }
        return held;
    }

    private static void Spawn(string socketPath)
    {
        string[] assembly = Path.GetFileNameWithoutExtension(Environment.ProcessPath) == "dotnet"
            ? [Path.Combine(AppContext.BaseDirectory, "overlaynetd.dll")]
            : [];
        // Only the native programs include the keeper's own.
        var own = Path.Combine(AppContext.BaseDirectory, "overlaynet-keeper");
        string[] command = File.Exists(own) ? [own, socketPath] : [Environment.ProcessPath!, .. assembly, "keeper", socketPath];
        // A small heap: it holds descriptors, nothing else.
        Launcher.StartDetached(Tool.Own(command[0]), command[1..], log: null,
            [("DOTNET_GCHeapHardLimit", "0x1000000"), ("DOTNET_TieredCompilation", "1")]);
    }
}
