using System.Collections.Immutable;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Consul;

/// <summary>This node's registrations, in memory and with one file each. The registry has only a copy of them. Thread-safe.</summary>
internal sealed class RegistrationStore(string state, TimeProvider time)
{
    private const string Name = "consul registrations";

    private readonly string _directory = Path.Combine(state, "consul");
    private readonly Lock _lock = new();
    private volatile ImmutableDictionary<string, LocalRegistration> _all = ImmutableDictionary<string, LocalRegistration>.Empty;
    private readonly ChangeSignal _changed = new();

    /// <summary>By their ID in Consul.</summary>
    public ImmutableDictionary<string, LocalRegistration> All => _all;

    /// <summary>Completes at the next change of anything but a check's output.</summary>
    public Task Changed => _changed.Next;

    /// <param name="keep">The others are deleted.</param>
    public void Load(Func<LocalRegistration, bool> keep)
    {
        foreach (var file in Directory.Exists(_directory) ? Directory.GetFiles(_directory, "*.json") : [])
            Supervisor.Guard(Name, file, () => Load(file, keep));
    }

    /// <exception cref="IOException">The disk refuses.</exception>
    public void Change(Func<ImmutableDictionary<string, LocalRegistration>, ImmutableDictionary<string, LocalRegistration>> edit)
    {
        lock (_lock)
        {
            var (before, after) = (_all, edit(_all));
            try
            {
                foreach (var (id, changed) in after.Where(one => !ReferenceEquals(one.Value, before.GetValueOrDefault(one.Key))))
                {
                    FileOps.CreateDirectory(_directory, FileOps.PrivateDirectory);
                    FileAt(PathOf(changed)).Write(changed);
                    _all = _all.SetItem(id, changed);
                }
                foreach (var (id, removed) in before.Where(one => !after.ContainsKey(one.Key)))
                {
                    FileOps.Delete(PathOf(removed));
                    _all = _all.Remove(id);
                }
            }
            finally
            {
                if (_all != before)
                    _changed.Set();
            }
        }
    }

    /// <summary>Records a check's result, also if the disk is full.</summary>
    /// <param name="applies">Whether the result still holds for the check as it is now.</param>
    public void Report(string serviceId, string checkId, string status, string output, Func<LocalCheck, bool>? applies = null)
    {
        lock (_lock)
        {
            if (!_all.TryGetValue(serviceId, out var owner) || owner.Find(checkId) is not { } check || applies?.Invoke(check) == false)
                return;
            var isTtl = check.State.Type == CheckDefinition.Ttl;
            if (!isTtl && (status, output) == (check.State.Status, check.State.Output))
                return;
            _all = _all.SetItem(serviceId, owner = owner.With(check.Report(status, output, time)));
            if (status != check.State.Status)
                _changed.Set();
            if (status != check.State.Status || isTtl)
                FileAt(PathOf(owner), IfDiskRefuses.Continue).Write(owner);
        }
    }

    public void DeleteFiles()
    {
        if (Directory.Exists(_directory))
            Directory.Delete(_directory, recursive: true);
    }

    private StateFile<LocalRegistration> FileAt(string path, IfDiskRefuses ifDiskRefuses = IfDiskRefuses.Throw) =>
        new(path, LocalRegistrationJson.Default.LocalRegistration, IfDamaged.SetAside, ifDiskRefuses)
        { Format = (LocalRegistration.KnownFormat, one => one.Format), Time = time };

    private void Load(string file, Func<LocalRegistration, bool> keep)
    {
        var saved = FileAt(file);
        var stored = saved.Read() ?? throw saved.Damage!.Value.Error;
        if (!keep(stored))
        {
            FileOps.Delete(file);
            return;
        }
        foreach (var check in stored.Checks)
        {
            var ageMs = Math.Max(0, time.GetUtcNow().ToUnixTimeMilliseconds() - check.ReportedAtUnixMs);
            check.StatusSince = time.GetTimestamp();
            check.ReportedAt = check.StatusSince - (ageMs * (time.TimestampFrequency / 1000));
        }
        _all = _all.SetItem(stored.Service.ServiceId, stored);
    }

    private string PathOf(LocalRegistration one) => Path.Combine(_directory, $"{one.Service.Id}.json");
}
