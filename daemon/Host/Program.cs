using System.Collections;
using System.Runtime.InteropServices;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Hosting;
using OverlayNet.Daemon.Keeper;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Daemon.Ui;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon;

/// <summary>Entry of <c>overlaynetd</c>. Exit codes: 0 ended when asked, 1 could not start, 2 a setting that cannot be taken.</summary>
internal static class Program
{
    private const int Failed = 1, BadInput = 2;

    public static async Task<int> Main(string[] arguments)
    {
        switch (arguments)
        {
            case ["keeper", var socket]:
                return KeeperProcess.Run(socket);
            case ["clear", .. var settings]:
                return await GuardAsync(() => ClearAsync(Load(settings).Options));
            case ["stop-children"]:
                return await GuardAsync(StopChildrenAsync);
            case ["check", var file]:
                return await GuardAsync(() => Task.FromResult(Check(file)));
            case ["ui", var options]:
                return await GuardAsync(() => UiServer.RunAsync(JsonSerializer.Deserialize(options, UiJson.Default.UiOptions)!));
            case ["--version"]:
                Console.WriteLine($"overlaynetd {Protocol.Release}");
                return 0;
            case ["--help" or "-h"]:
                Console.WriteLine("overlaynetd [clear] [--config FILE] [--SETTING VALUE]...\noverlaynetd check FILE\nThe OverlayNet " +
                    "daemon. 'clear' removes everything that a stopped daemon created in the kernel. 'check' validates a configuration " +
                    $"file.\nSettings (flag, then key in the configuration file):\n{ConfigurationLoader.Usage()}");
                return 0;
        }
        using var reloads = new ReloadTriggers();
        return await GuardAsync(() => RunAsync(Load(arguments), reloads));
    }

    private static RunningConfiguration Load(IReadOnlyList<string> arguments) =>
        new(arguments, Environment.GetEnvironmentVariables()
            .Cast<DictionaryEntry>().ToDictionary(entry => (string)entry.Key, entry => (string?)entry.Value ?? ""));

    private static int Check(string file)
    {
        foreach (var clash in PortClashes.Of(ConfigurationLoader.Load(["--config", file], new Dictionary<string, string>())))
            Console.WriteLine($"{file}: warning: {clash}");
        Console.WriteLine($"{file}: the configuration is valid");
        return 0;
    }

    private static async Task<int> GuardAsync(Func<Task<int>> action)
    {
        try
        {
            return await action();
        }
        catch (ConfigurationException e)
        {
            DaemonLogging.Fatal(e.Message);
            return BadInput;
        }
        catch (Exception e) when (e is StateLockedException or InvalidDataException or IOException or UnauthorizedAccessException
            or RegistryException or Registry.Store.RegistryStoreException)
        {
            DaemonLogging.Fatal(e.Reason());
            return Failed;
        }
    }

    private static async Task<int> StopChildrenAsync()
    {
        await ServiceChildren.StopAsync();
        return 0;
    }

    private static async Task<int> ClearAsync(DaemonOptions options)
    {
        using var loggers = DaemonLogging.Create(options);
        await KernelClearing.RunAsync(options, TimeProvider.System, loggers);
        return 0;
    }

    private static async Task<int> RunAsync(RunningConfiguration configuration, ReloadTriggers reloads)
    {
        // Scripts inherit the environment, and may run as other users.
        Environment.SetEnvironmentVariable("OVERLAYNET_JOIN_TOKEN", null);
        var options = configuration.Options;
        using var loggers = DaemonLogging.Create(options);
        using var manager = new ServiceManager(Environment.GetEnvironmentVariable);
        using var stopped = new CancellationTokenSource();
        var stop = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var term = PosixSignalRegistration.Create(PosixSignal.SIGTERM, signal => Stop(signal, stop));
        // systemd sends this one when the daemon is restarted, not stopped (RestartKillSignal): a successor comes at once.
        var restarts = false;
        using var restart = PosixSignalRegistration.Create(PosixSignal.SIGQUIT, signal =>
        {
            restarts = true;
            Stop(signal, stop);
        });
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, signal => Stop(signal, stop));
        var daemon = new NodeDaemon(options, TimeProvider.System, loggers) { Configuration = configuration };
        await using (daemon)
        {
            await daemon.StartAsync();
            ReloadTriggers.LinkSocket(options.Socket);
            manager.Ready(daemon.Summary);
            var reloading = reloads.RunAsync(daemon, TimeProvider.System, stopped.Token);
            var watching = manager.WatchAsync(() => daemon.Alive, TimeProvider.System, stopped.Token);
            await stop.Task;
            manager.Stopping();
            await stopped.CancelAsync();
            await Task.WhenAll(watching, reloading);
            if (restarts)
                daemon.LeaveVips();
        }
        return 0;
    }

    private static void Stop(PosixSignalContext signal, TaskCompletionSource stop)
    {
        signal.Cancel = true;
        stop.TrySetResult();
    }
}
