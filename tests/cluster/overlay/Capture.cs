using System.Diagnostics;
using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Overlay;

/// <summary>tcpdump on one link, from when it listens to when it is asked.</summary>
internal sealed class Capture : IDisposable
{
    private readonly Process _process;
    private readonly List<string> _lines = [];
    private readonly string _netns;
    private readonly string _link;

    internal Capture(string netns, string link, string filter)
    {
        _netns = netns;
        _link = link;
        _process = Shell.Start(["ip", "netns", "exec", netns, "tcpdump", "-n", "-l", "--immediate-mode", "-i", link, .. filter.Split(' ')]);
        using var listening = new ManualResetEventSlim();
        _process.OutputDataReceived += (_, line) =>
        {
            lock (_lines)
            {
                if (line.Data is not null)
                    _lines.Add(line.Data);
            }
        };
        _process.ErrorDataReceived += (_, line) =>
        {
            if (line.Data?.StartsWith("listening on", StringComparison.Ordinal) == true)
                listening.Set();
        };
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
        if (!listening.Wait(TimeSpan.FromSeconds(20)))
            throw new TimeoutException($"tcpdump does not listen on {link} of {netns}");
    }

    /// <summary>All packets so far, one or more lines each.</summary>
    internal IReadOnlyList<string> Lines
    {
        get
        {
            lock (_lines)
                return [.. _lines];
        }
    }

    /// <summary>Waits until a line holds some text.</summary>
    internal void WaitFor(string text)
    {
        var clock = Stopwatch.StartNew();
        while (!Lines.Any(line => line.Contains(text, StringComparison.Ordinal)))
        {
            if (clock.Elapsed > TimeSpan.FromSeconds(20))
                throw new TimeoutException($"no packet with '{text}' on {_link} of {_netns}: {string.Join('\n', Lines)}");
            Thread.Sleep(10);
        }
    }

    public void Dispose()
    {
        _process.Kill();
        _process.WaitForExit();
        _process.Dispose();
    }
}
