using System.Diagnostics;
using System.Reflection;
using System.Runtime.InteropServices;
using OverlayNet.TestHarness;
using OverlayNet.TestRunner.Host;

namespace OverlayNet.GuestTests.Framework;

/// <summary>The guest as the host sees it: one boot that runs this assembly with a list of test methods.</summary>
internal static class Guest
{
    private const int SecondsLimit = 2400;

    /// <summary>This process runs in the guest (tools/guest/init says so).</summary>
    internal static bool IsInside => Environment.GetEnvironmentVariable("OVERLAYNET_GUEST") is { Length: > 0 };

    /// <summary>Boots the guest, runs the methods and hands over every line they report when it comes.</summary>
    /// <returns>What the guest itself printed.</returns>
    internal static string Run(IEnumerable<string> methods, Action<TestEvent> report) =>
        string.Join('\n', methods.GroupBy(OptionsOf).Select(same => Boot(same.Key, same, report)));

    private static string OptionsOf(string method) =>
        Type.GetType(method[..method.LastIndexOf('.')])?.GetCustomAttribute<GuestOptionsAttribute>()?.Options ?? "";

    private static string Boot(string options, IEnumerable<string> methods, Action<TestEvent> report)
    {
        var share = Directory.CreateTempSubdirectory("overlaynet-guest-share.");
        try
        {
            var list = Path.Combine(share.FullName, "methods");
            var results = Path.Combine(share.FullName, "results");
            File.WriteAllLines(list, methods);
            var start = new ProcessStartInfo(Path.Combine(Tree.Root, "tools", "guest-run"))
            {
                RedirectStandardOutput = true,
                RedirectStandardError = true,
                WorkingDirectory = share.FullName,
            };
            foreach (var argument in (string[])[
                "--timeout", SecondsLimit.ToString(), "--share", share.FullName,
                .. options.Split(' ', StringSplitOptions.RemoveEmptyEntries), "--",
                Environment.ProcessPath is { } host && Path.GetFileName(host) == "dotnet" ? host : "dotnet",
                "exec", typeof(Guest).Assembly.Location, "run", list, results])
                start.ArgumentList.Add(argument);
            var log = new System.Text.StringBuilder();
            using var process = new Process { StartInfo = start };
            void Keep(object sender, DataReceivedEventArgs line)
            {
                lock (log)
                    log.AppendLine(line.Data);
            }
            process.OutputDataReceived += Keep;
            process.ErrorDataReceived += Keep;
            process.Start();
            // The guest of an interrupted run would keep a processor busy until its own time limit.
            using var onTerm = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => Commands.Run("kill", $"{process.Id}"));
            process.BeginOutputReadLine();
            process.BeginErrorReadLine();
            using (var lines = new ResultsFile(results))
            {
                while (!process.WaitForExit(200))
                    lines.ReadNew().ForEach(report);
                process.WaitForExit();
                lines.ReadNew().ForEach(report);
            }
            var text = log.ToString().TrimEnd() + $"\nguest-run exited with {process.ExitCode}";
            if (Environment.GetEnvironmentVariable("OVERLAYNET_GUEST_LOG") is { Length: > 0 } path)
                File.WriteAllText(path, text + "\n");
            return text;
        }
        finally
        {
            share.Delete(recursive: true);
        }
    }
}
