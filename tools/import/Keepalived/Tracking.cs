using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>Converts the <c>track_*</c> blocks of one host's instances and sync groups.</summary>
internal sealed class Tracking(HostFile host, Imported into)
{
    private const int MaxProcessName = 15, MaxWeight = 253, MaxCount = 100, MaxProcesses = 65535, HourMs = 3_600_000;

    /// <param name="group">The instance's sync group; null: none.</param>
    /// <param name="isOwner">The instance has priority 255.</param>
    public List<VipTrack> Of(Statement instance, Statement? group, string ownInterface, bool isOwner)
    {
        var keepsWeights = (group is null || group.Last("sync_group_tracking_weight", "global_tracking") is not null) && !isOwner;
        var tracks = Read(instance, ownInterface)
            .Select(entry => keepsWeights ? entry.Track : Unweighted(entry.Line, entry.Track, isOwner));
        var shared = group is null
            ? []
            : Read(group, ownInterface).Select(entry => isOwner ? entry.Track with { Weight = 0 } : entry.Track);
        return [.. Merged(tracks.OfType<VipTrack>()).Union(Merged(shared))];
    }

    /// <summary>Two definitions with the same settings count twice in keepalived, but would be one track.</summary>
    private static IEnumerable<VipTrack> Merged(IEnumerable<VipTrack> tracks) => tracks.CountBy(track => track).Select(
        same => same.Value == 1
            ? same.Key
            : same.Key with { Weight = Math.Clamp(same.Key.Weight * same.Value, -MaxWeight, MaxWeight) });

    /// <summary>What keepalived makes of a weight where priorities must not change.</summary>
    private VipTrack? Unweighted(Statement line, VipTrack track, bool isOwner)
    {
        if (track.Weight == 0 || (track.Kind is VipTrackKind.Process or VipTrackKind.Cmdline && !isOwner))
            return track;
        var stays = track is { Kind: VipTrackKind.File, Weight: 1 } || (track.Kind == VipTrackKind.Interface && !isOwner);
        into.Note(line.Place,
            $"keepalived ignores {(stays ? "the weight of " : "")}'{line.Keyword}' " +
                (isOwner ? "at priority 255" : "in a sync group without sync_group_tracking_weight"),
            stays ? "it is imported without a weight" : "it is not imported");
        return stays ? track with { Weight = 0 } : null;
    }

    private IEnumerable<(Statement Line, VipTrack Track)> Read(Statement from, string ownInterface)
    {
        foreach (var line in Lines(from, "track_interface").Where(line => line.Keyword != ownInterface))
            yield return (line, Weighted(new VipTrack { Kind = VipTrackKind.Interface, Target = line.Keyword }, line, null));
        (string Block, string[] Definitions, Func<Statement, VipTrack?> Convert)[] kinds =
        [
            ("track_script", ["vrrp_script"], Script),
            ("track_process", ["vrrp_track_process", "track_process"], Process),
            ("track_file", ["track_file", "vrrp_track_file"], File),
        ];
        foreach (var (block, definitions, convert) in kinds)
        {
            foreach (var line in Lines(from, block))
            {
                if (host.Tree.Named(line.Keyword, definitions) is not { } definition)
                    into.Note(line.Place, $"'{line.Keyword}' is tracked but not defined", "the entry is ignored, as in keepalived");
                else if (definition.Position > from.Position)
                    into.Note(definition.Skip().Place, $"keepalived ignores '{line.Keyword}' in '{from.Value}', which comes before it",
                        $"to track it, move this definition above '{from.Value}', and import again");
                else if (Convert(line, definition, convert) is { } track)
                    yield return (line, Weighted(track, line, definition.Last("weight")));
                else
                    into.Note(definition.Skip().Place, $"'{line.Keyword}' defines nothing that can be tracked",
                        "it is ignored, as in keepalived");
            }
        }
    }

    // Every member of a sync group gets the group's tracks.
    private IEnumerable<Statement> Lines(Statement from, string block)
    {
        var lines = from.In(block);
        into.Input.Budget.Repeat(from.Place, lines.Count);
        return lines.DistinctBy(line => line.Keyword);
    }

    private VipTrack? Convert(Statement line, Statement definition, Func<Statement, VipTrack?> convert)
    {
        into.Input.Budget.Repeat(line.Place, definition.Block.Count, definition.Text.Length);
        return convert(definition);
    }

    /// <summary>A weight on the tracking line replaces the definition's, whose <c>reverse</c> stays unless the line decides.</summary>
    private VipTrack Weighted(VipTrack track, Statement line, Statement? defined)
    {
        var limit = track.Kind == VipTrackKind.File ? MaxWeight + 1 : MaxWeight;
        var (own, inherited) = (line.After("weight"), defined?.Value);
        return track with
        {
            Weight = Limited(own is null ? defined : line, "weight", Integer(own ?? inherited), -limit, limit) ?? track.Weight,
            Reverse = !line.Words.Skip(1).Contains("noreverse")
                && line.Words.Skip(1).Concat(defined?.Words ?? []).Contains("reverse"),
        };
    }

    private VipTrack? Script(Statement script)
    {
        if (script.Last("script") is not { } line
            || ScriptCommand.Read(line, [.. script.Last("user")?.Words.Skip(1) ?? []], host, into) is not { } command)
            return null;
        if (line.QuotedWords is { Count: > 2 })
            into.Note(line.Place, $"keepalived ignores the unquoted words after {command.Words[0]}, and so does the import",
                "to pass them as arguments, put the whole command in quotes, and import again");
        if (script.Last("init_fail") is { } initFail)
            into.Note(initFail.Place, "'init_fail' is not needed",
                "a node cannot hold the floating VIP before the script's first result, and that result decides");
        var problem = command.Problem();
        if (problem is not null)
            into.Note(line.Place, $"on this host, {problem}",
                "the track is marked 'optional': like keepalived, a node that cannot start the program ignores the track");
        return new VipTrack
        {
            Kind = VipTrackKind.Command,
            Target = command.Text,
            User = command.User,
            Secure = command.Secure,
            Optional = problem is not null,
            IntervalMs = Time(script.Last("interval"), 100) ?? 1000,
            TimeoutMs = Time(script.Last("timeout"), 10) ?? 0,
            Rise = Count(script.Last("rise"), 1, MaxCount) ?? 1,
            Fall = Count(script.Last("fall"), 1, MaxCount) ?? 1,
        };
    }

    private VipTrack? Process(Statement process)
    {
        if (process.First("process") is not { Value: { Length: > 0 } name } line)
            return null;
        var match = process.Last("param_match");
        var isFull = process.Last("full_command") is not null || match is not null || line.Words.Count > 2;
        if (!isFull && (name.Length > MaxProcessName || name[0] == '/' || name.Contains(',', StringComparison.Ordinal)))
        {
            into.Note(line.Place, $"'{name}' cannot be tracked as a process name",
                "it is compared with the first word of each command line instead, as with full_command");
            isFull = true;
        }
        var (delay, maximum) = (Time(process.Last("delay"), 0), Count(process.Last("quorum_max"), 0, MaxProcesses));
        var quorum = Count(process.Last("quorum"), 1, Math.Max(1, maximum ?? MaxProcesses));
        return new VipTrack
        {
            Kind = isFull ? VipTrackKind.Cmdline : VipTrackKind.Process,
            Target = isFull ? CommandSyntax.Join(line.Words.Skip(1)) : name,
            Match = match?.Value switch
            {
                "initial" => VipArgumentMatch.Initial,
                "partial" => VipArgumentMatch.Partial,
                _ => isFull && match is null && line.Words.Count == 2 ? VipArgumentMatch.Partial : VipArgumentMatch.Exact,
            },
            Quorum = quorum == 1 ? null : quorum,
            QuorumMax = maximum,
            ForkDelayMs = Time(process.Last("fork_delay"), 0) ?? delay ?? 0,
            TerminateDelayMs = Time(process.Last("terminate_delay"), 0) ?? delay ?? 0,
        };
    }

    private VipTrack? File(Statement file)
    {
        if (file.First("file") is not { Value: { Length: > 0 } path } line)
            return null;
        var initial = file.Last("init_file");
        if (initial is not null)
            into.Note(initial.Place, $"'init_file' neither creates nor overwrites {path}", "its value counts while the file is missing");
        if (path.Contains(',', StringComparison.Ordinal))
            into.Note(line.Place, $"the path {path} contains a comma, which a track cannot have", "rename the file, and import again");
        return new VipTrack
        {
            Kind = VipTrackKind.File,
            Target = Path.GetFullPath(path, "/"),
            Weight = 1,
            Default = Integer(initial?.Value) ?? 0,
        };
    }

    private int? Count(Statement? line, int min, int max) => Limited(line, line?.Keyword, Integer(line?.Value), min, max);

    // 0 means the default.
    private int? Time(Statement? line, int minMs) => KeepalivedImport.Milliseconds(line?.Value) is var time && time == 0
        ? null
        : Limited(line, $"{line?.Keyword} in milliseconds", time, minMs, HourMs);

    /// <returns>Null: there is no line, or no valid number on it.</returns>
    private int? Limited(Statement? line, string? what, int? value, int min, int max)
    {
        if (line is null)
            return null;
        int? limited = value is { } number ? Math.Clamp(number, min, max) : null;
        if (value is null || limited != value)
            into.Note(line.Place, $"'{string.Join(' ', line.Words)}': the {what} must be a number from {min} to {max}",
                $"{KeepalivedImport.Number(limited) ?? "the default"} is used instead");
        return limited;
    }

    private static int? Integer(string? text) =>
        int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var number) ? number : null;
}
