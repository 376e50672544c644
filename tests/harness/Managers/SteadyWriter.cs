using System.Diagnostics;
using System.Net;

namespace OverlayNet.TestHarness.Managers;

/// <summary>Writes through one manager after the other for as long as it runs, and remembers what was acknowledged, and when.</summary>
public sealed class SteadyWriter : IDisposable
{
    private readonly CancellationTokenSource _stop = new();
    private readonly List<NodeApi> _apis;
    private readonly Task _run;
    private readonly string _prefix;
    private long _last = Stopwatch.GetTimestamp();
    private TimeSpan _gap;

    public SteadyWriter(string prefix, params IEnumerable<ClusterNode> nodes)
    {
        _prefix = prefix;
        _apis = [.. nodes.Select(n => new NodeApi(n))];
        _run = Task.Run(RunAsync);
    }

    public List<string> Acknowledged { get; } = [];

    public List<string> Refusals { get; } = [];

    /// <summary>The longest time between two acknowledged writes, the first of which began after the second had been possible.</summary>
    public TimeSpan LongestGap => _gap;

    public void Stop()
    {
        _stop.Cancel();
        _run.GetAwaiter().GetResult();
    }

    public void Dispose()
    {
        _stop.Cancel();
        _run.Wait(TimeSpan.FromSeconds(30));
        foreach (var api in _apis)
            api.Dispose();
    }

    private async Task RunAsync()
    {
        for (var i = 0; !_stop.IsCancellationRequested; i++)
        {
            var name = $"{_prefix}{Cluster.Number(i)}";
            try
            {
                var (status, body, _) = await _apis[i % _apis.Count].CreateNetworkAsync(name,
                    $"10.{Cluster.Number(100 + (i / 250 % 100))}.{Cluster.Number(i % 250)}.0/24");
                if (status == HttpStatusCode.Created)
                {
                    var now = Stopwatch.GetTimestamp();
                    var gap = Stopwatch.GetElapsedTime(_last, now);
                    _gap = gap > _gap ? gap : _gap;
                    _last = now;
                    Acknowledged.Add(name);
                }
                else
                {
                    Refusals.Add($"{(int)status} {body}");
                }
            }
            catch (Exception e) when (e is HttpRequestException or TaskCanceledException)
            {
                Refusals.Add(e.Message);
            }
            await Task.Delay(30);
        }
    }
}
