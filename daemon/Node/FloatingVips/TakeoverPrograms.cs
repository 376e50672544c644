using System.Collections.Concurrent;
using System.Diagnostics;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using OverlayNet.Vip.Vrrp;

namespace OverlayNet.Daemon.FloatingVips;

/// <summary>One period in which a node holds a set of floating VIPs and nobody else has claimed it.</summary>
/// <param name="Since">Boot time of the takeover, or of the last sign of a second master.</param>
/// <param name="Epoch">The lease number; <c>-</c> in plain VRRP.</param>
internal sealed record Tenure(TimeSpan Since, string Epoch);

/// <summary>
/// Runs the takeover programs of one set, <c>PROGRAM NAME INTERFACE EPOCH ADDRESS...</c>, until each has succeeded in the current
/// tenure. Only <see cref="Failure"/> is thread-safe.
/// </summary>
internal sealed class TakeoverPrograms(TimeProvider time) : IDisposable
{
    /// <summary>The action of the event for a failed run.</summary>
    public const string Failed = "takeover-failed";

    private const int MaxOutput = 200;
    private static readonly Backoff Retry = new(TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(10));
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30), OutputTimeout = TimeSpan.FromMilliseconds(200);
    private readonly ConcurrentDictionary<string, Job> _jobs = new();

    /// <summary>Why the last run for a floating VIP failed; null: it did not, or this node is not the holder.</summary>
    public string? Failure(string vipId) => _jobs.GetValueOrDefault(vipId)?.Failure;

    /// <summary>Starts the runs that are due, and kills those that are no longer wanted.</summary>
    /// <param name="tenure">Null: this node is not the holder.</param>
    /// <param name="record">Takes an action and a message for the events.</param>
    public void Reconcile(IReadOnlyList<FloatingVip> vips, Tenure? tenure, Action<string, string> record)
    {
        var wanted = vips.Where(vip => tenure is not null && vip.OnTakeover is not null).ToList();
        foreach (var (id, job) in _jobs.Where(job => !wanted.Exists(vip => vip.Id == job.Key && job.Value.IsFor(vip))))
        {
            job.Dispose();
            _jobs.TryRemove(id, out _);
        }
        foreach (var vip in wanted)
            _jobs.GetOrAdd(vip.Id, _ => new Job(vip, time)).Continue(tenure!, record);
    }

    public void Dispose() => Reconcile([], null, (_, _) => { });

    private sealed class Job(FloatingVip vip, TimeProvider time) : IDisposable
    {
        private (Process Process, Task<string> Output, Tenure Tenure)? _run;
        private Tenure? _succeededIn;
        private long _changedAt;
        private int _failures;
        private volatile string? _failure;

        public string? Failure => _failure;

        public bool IsFor(FloatingVip other) => (other.OnTakeover, other.ScriptUser, other.Interface)
            == (vip.OnTakeover, vip.ScriptUser, vip.Interface) && other.AllAddresses.SequenceEqual(vip.AllAddresses);

        public void Continue(Tenure tenure, Action<string, string> record)
        {
            if (_run is var (process, output, runIn))
            {
                var exited = process.HasExited;
                if (!exited && time.GetElapsedTime(_changedAt) < Timeout)
                    return;
                // A child that the program left running may keep the pipes open.
                var failure = !exited ? $"did not exit within {Timeout.TotalSeconds:0} s and was killed"
                    : process.ExitCode == 0 ? null
                    : $"exited with code {process.ExitCode}"
                        + (output.Wait(OutputTimeout) && output.Result.Length > 0 ? $": {output.Result}" : "");
                Dispose();
                Finish(runIn, failure, record);
            }
            if (_succeededIn != tenure && (_changedAt == 0 || time.GetElapsedTime(_changedAt) >= Delay))
                Start(tenure, record);
        }

        public void Dispose()
        {
            if (_run is not var (process, _, _))
                return;
            if (!process.HasExited)
                process.Kill(entireProcessTree: true);
            process.Dispose();
            _run = null;
        }

        private TimeSpan Delay => Retry.AfterFailures(_failures);

        private void Start(Tenure tenure, Action<string, string> record)
        {
            _changedAt = time.GetTimestamp();
            try
            {
                var addresses = vip.AllAddresses.Select(text => VirtualAddress.Parse(text).Address.ToString());
                var process = Launcher.StartUserProgram(
                    vip.OnTakeover!, [vip.Name, vip.Interface, tenure.Epoch, .. addresses], vip.ScriptUser, pipes: true);
                process.StandardInput.Close();
                _run = (process, LastLineAsync(process), tenure);
            }
            catch (IOException e)
            {
                Finish(tenure, $"could not be started: {e.Reason()}", record);
            }
        }

        private void Finish(Tenure tenure, string? failure, Action<string, string> record)
        {
            _changedAt = time.GetTimestamp();
            (_succeededIn, _failures) = failure is null ? (tenure, 0) : (null, _failures + 1);
            _failure = failure is null ? null : $"{vip.OnTakeover} {failure}";
            if (failure is null)
                record("takeover", $"takeover program {vip.OnTakeover} succeeded");
            // An outage of the cloud's API must not fill the events.
            else if (int.IsPow2(_failures))
                record(Failed, $"takeover program {_failure} (attempt {_failures}); it is run again until it succeeds");
        }

        private static async Task<string> LastLineAsync(Process process)
        {
            var lines = await Task.WhenAll(LastLineAsync(process.StandardError), LastLineAsync(process.StandardOutput));
            return Array.Find(lines, line => line.Length > 0) ?? "";
        }

        private static async Task<string> LastLineAsync(StreamReader pipe)
        {
            var (buffer, tail) = (new char[4096], "");
            using (pipe)
            {
                while (await pipe.ReadAsync(buffer) is var count and > 0)
                    tail = string.Concat(tail.AsSpan(Math.Max(0, tail.Length - buffer.Length)), buffer.AsSpan(0, count));
            }
            return string.Concat(tail.TrimEnd().Split('\n')[^1].Where(character => !char.IsControl(character)).Take(MaxOutput));
        }
    }
}
