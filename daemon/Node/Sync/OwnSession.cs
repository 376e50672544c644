using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Sync;

/// <summary>What a run of the daemon leaves for the next one (<c>identity/session.json</c>).</summary>
internal sealed record SessionRecord
{
    /// <summary>The last session that was confirmed.</summary>
    public long Number { get; init; }

    /// <summary>The state directory it had, told from its copies.</summary>
    public string Place { get; set; } = "";

    /// <inheritdoc cref="NodeSession.Copy"/>
    public bool Copy { get; init; }
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(SessionRecord))]
internal sealed partial class SessionJson : JsonSerializerContext;

/// <summary>
/// This run's claim to be its node, which managers confirm with the first heartbeat. A copy of a machine claims the same; it is refused
/// while the other lives, and then writes nothing in the node's name.
/// </summary>
public sealed partial class OwnSession
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(8);
    private readonly StateFile<SessionRecord> _file;
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly Lock _gate = new();
    private readonly ChangeSignal _decided = new();
    private SessionRecord _left;
    private volatile NodeSession _claim;
    private volatile bool _isConfirmed;

    // What the last heartbeat met with, while none has been taken.
    private volatile RegistryException? _refusal;

    public OwnSession(string stateDirectory, TimeProvider time, ILogger logger)
    {
        (_time, _logger) = (time, logger);
        _file = new(Path.Combine(stateDirectory, Refuse.OwnSessionFile), SessionJson.Default.SessionRecord, IfDamaged.Ignore,
            IfDiskRefuses.Continue);
        _left = Load();
        var place = DirectoryIdentity.Of(stateDirectory);
        IsProven = !_left.Copy && _left.Place == place;
        _claim = new NodeSession
        {
            Id = RandomNumberGenerator.GetHexString(16, lowercase: true),
            Number = _left.Number,
            Place = place,
            StartedMs = (long)BootClock.Now.TotalMilliseconds,
            Copy = _left.Copy,
        };
    }

    /// <summary>What is said with every heartbeat.</summary>
    public NodeSession Claim => _claim;

    /// <summary>Said along with it.</summary>
    internal NodePlace? Place { get; set; }

    /// <summary>The run before had the node's session in this very directory: this is its machine, also while no manager answers.</summary>
    public bool IsProven { get; }

    /// <summary>A manager has said that this run has the node's session, and none has taken it back.</summary>
    public bool IsConfirmed => _isConfirmed;

    /// <summary>This is the node's machine for all that is known. What is missing here is gone, then, and not on another machine.</summary>
    public bool IsOurs => (IsProven || IsConfirmed) && Refusal is null;

    /// <summary>Why another machine is the node; null: none is, as far as is known.</summary>
    public ErrorBody? Refusal => _refusal is { } refusal && IsOfIdentity(refusal) ? refusal.Error : null;

    /// <summary>The state directory is a copy of another machine's, which lives.</summary>
    public bool IsCopy => Claim.Copy;

    /// <inheritdoc cref="HeartbeatResponse.CopyAt"/>
    public string? CopyAt { get; private set; }

    /// <inheritdoc cref="HeartbeatResponse.Problem"/>
    public string? Problem { get; private set; }

    /// <summary>Completes when managers have said something else than before.</summary>
    public Task Decided => _decided.Next;

    /// <summary>Before anything is written in the node's name. Waits for the first heartbeat's answer, and a little for the end of a run
    /// before this one.</summary>
    /// <exception cref="RegistryException">409: another machine is the node; 503: no manager has said that this one is.</exception>
    public async Task AdmitAsync(CancellationToken cancellation)
    {
        var asked = _time.GetTimestamp();
        while (true)
        {
            var decided = Decided;
            if (IsConfirmed)
                return;
            var left = Timeout - _time.GetElapsedTime(asked);
            if (_refusal is { } refusal && (IsCopy || !IsOfIdentity(refusal) || left <= TimeSpan.Zero))
                throw new RegistryException(refusal.Status, refusal.Error, refusal);
            if (left <= TimeSpan.Zero)
                throw Refuse.Unavailable("no manager has answered this daemon's first heartbeat yet");
            await Task.WhenAny(decided, Task.Delay(left, _time, cancellation));
            cancellation.ThrowIfCancellationRequested();
        }
    }

    /// <summary>A manager has taken a heartbeat.</summary>
    public void Heard(HeartbeatResponse answer)
    {
        (CopyAt, Problem) = (answer.CopyAt, answer.Problem);
        // One of a release that knows no sessions takes everybody's, a copy's too; one without a majority cannot say.
        if (answer.Session == 0 || (answer.Session is null && Refusal is not null) || (IsConfirmed && answer.Session is null))
            return;
        var isNews = !IsConfirmed;
        _refusal = null;
        _isConfirmed = true;
        if (answer.Session is { } number && (_left.Number != number || _left.Place != Claim.Place))
            Save(new SessionRecord { Number = number, Place = Claim.Place });
        if (isNews)
            _decided.Set();
    }

    /// <summary>A heartbeat was refused, or nobody was there to take it.</summary>
    public void NotHeard(RegistryException refusal)
    {
        // Silence takes nothing back.
        if (!IsOfIdentity(refusal) && (IsConfirmed || Refusal is not null))
            return;
        if (refusal.Error.Code == Refuse.IdentityCopied && !IsCopy)
        {
            _claim = Claim with { Copy = true };
            Save(_left with { Copy = true });
            Log.Copied(_logger, refusal.Message, refusal.Error.Remedy);
        }
        if (IsOfIdentity(refusal))
            _isConfirmed = false;
        _refusal = refusal;
        _decided.Set();
    }

    private static bool IsOfIdentity(RegistryException refusal) => refusal.Error.Code is Refuse.IdentityInUse or Refuse.IdentityCopied;

    private SessionRecord Load()
    {
        var record = _file.Read();
        // Nothing is proven then, and managers are asked.
        if (_file.Damage is var (error, _))
            Log.Unreadable(_logger, _file.Path, (error.InnerException ?? error).Reason());
        return record ?? new SessionRecord();
    }

    private void Save(SessionRecord record)
    {
        _left = record;
        if (_file.Write(record) is { } refusal)
            Log.NotSaved(_logger, _file.Path, refusal.Reason());
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Error, "Duplicate node identity: {Problem}. Remedy: {Remedy}")]
        public static partial void Copied(ILogger logger, string problem, string? remedy);

        [LoggerMessage(2, LogLevel.Warning,
            "{File} cannot be read; waiting for a manager to confirm this node's identity: {Reason}")]
        public static partial void Unreadable(ILogger logger, string file, string reason);

        [LoggerMessage(3, LogLevel.Warning,
            "{File} cannot be written; after a restart, a manager must confirm this node's identity first: {Reason}")]
        public static partial void NotSaved(ILogger logger, string file, string reason);
    }
}
