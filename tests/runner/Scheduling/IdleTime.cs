using System.Globalization;

namespace OverlayNet.TestRunner.Scheduling;

/// <summary>Measures how much of the processors' time the running jobs leave unused.</summary>
/// <param name="busySeconds">The CPU time that the machine has used since it booted.</param>
internal sealed class IdleTime(int processors, Func<double> busySeconds, TimeProvider time)
{
    /// <summary>Jobs compute in bursts: a shorter look would find a pause on a busy machine.</summary>
    public static readonly TimeSpan Window = TimeSpan.FromSeconds(3);
    private const double TicksPerSecond = 100;
    private readonly Queue<(long Timestamp, double Busy)> _samples = [];

    /// <summary>From /proc/stat: all columns but idle, iowait and those that repeat others.</summary>
    public static double MachineBusySeconds() =>
        File.ReadLines("/proc/stat").First().Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Where((_, column) => column is 1 or 2 or 3 or 6 or 7 or 8)
            .Sum(ticks => double.Parse(ticks, CultureInfo.InvariantCulture)) / TicksPerSecond;

    /// <summary>The idle share of the last <see cref="Window"/>, from 0 to 1; 0 until it has been sampled for that long.</summary>
    public double Sample()
    {
        var (now, busy, share) = (time.GetTimestamp(), busySeconds(), 0.0);
        while (_samples.TryPeek(out var oldest) && time.GetElapsedTime(oldest.Timestamp, now) is var age && age >= Window)
            share = Math.Max(0, 1 - ((busy - _samples.Dequeue().Busy) / age.TotalSeconds / processors));
        _samples.Enqueue((now, busy));
        return share;
    }

    /// <summary>Forgets the samples, which say nothing about a job that has just started.</summary>
    public void Reset() => _samples.Clear();
}
