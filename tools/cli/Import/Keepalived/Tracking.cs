using System.Globalization;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>What an instance or a group follows, as <c>tracks</c> has it.</summary>
internal static class Tracking
{
    private const int LongestProcess = 15;
    private static readonly string[] Folders = ["/usr/bin", "/usr/sbin", "/bin", "/sbin"];

    public static IEnumerable<string> Of(Statement from, Statement all, string ownInterface, Imported into)
    {
        var tracks = new List<string>();
        foreach (var line in from.In("track_interface").Where(line => line.Keyword != ownInterface))
            tracks.Add($"interface:{line.Keyword}{Weight(line, null, "0", into)}");
        foreach (var line in from.In("track_script"))
        {
            if (Find(line, into, [.. all.All("vrrp_script")]) is { } script && Command(script, into) is { } command)
                tracks.Add(
                    $"{command}{Times(script, command.StartsWith("script:", StringComparison.Ordinal))}{Weight(line, script, "0", into)}");
        }
        foreach (var line in from.In("track_process"))
        {
            if (Find(line, into, [.. all.All("vrrp_track_process", "track_process")]) is not { } process
                || process.Last("process")?.Value is not { } name)
                continue;
            foreach (var more in process.All("quorum", "quorum_max", "param_match", "full_command", "delay", "fork_delay",
                "terminate_delay"))
                into.Note(more.Place,
                    $"'{more.Keyword}' is not imported: process tracking only tests whether a process with that name runs",
                    "add a script that tests this condition to 'tracks'");
            var comm = Path.GetFileName(name);
            tracks.Add($"process:{comm[..Math.Min(comm.Length, LongestProcess)]}{Weight(line, process, "1", into)}");
        }
        foreach (var line in from.In("track_file"))
        {
            if (Find(line, into, [.. all.All("track_file", "vrrp_track_file")]) is { } file && file.Last("file")?.Value is { } path)
                tracks.Add($"file:{path}{Weight(line, file, "1", into)}");
        }
        foreach (var line in from.In("track_bfd"))
            into.Note(line.Place, $"BFD session '{line.Keyword}' cannot be tracked",
                "add a script that queries the BFD daemon to 'tracks'");
        return tracks;
    }

    private static Statement? Find(Statement line, Imported into, IReadOnlyList<Statement> defined)
    {
        var found = defined.LastOrDefault(statement => statement.Value == line.Keyword);
        if (found is null)
            into.Note(line.Place, $"'{line.Keyword}' is tracked but not defined", "the entry is ignored, as in keepalived");
        return found;
    }

    private static string Weight(Statement line, Statement? defined, string initial, Imported into)
    {
        var from = line.After("weight") is not null ? line : defined?.Last("weight");
        if (from?.Words.Contains("reverse") == true)
            into.Note(from.Place, "'reverse' weights are not supported",
                "add a script with the opposite exit status to 'tracks'");
        var weight = line.After("weight") ?? defined?.Last("weight")?.Value ?? initial;
        return weight == "0" ? "" : $",weight={weight}";
    }

    private static string Times(Statement script, bool isScript)
    {
        var interval = KeepalivedImport.Milliseconds(script.Last("interval")?.Value);
        var times = new[]
        {
            ("interval", isScript && interval != 1000 ? interval : null), ("timeout",
                isScript ? KeepalivedImport.Milliseconds(script.Last("timeout")?.Value) : null),
            ("rise", Count(script, "rise")), ("fall", Count(script, "fall")),
        };
        return string.Concat(times.Where(time => time.Item2 is not null).Select(time => $",{time.Item1}={Text.Number(time.Item2!.Value)}"));
    }

    private static int? Count(Statement script, string keyword) =>
        int.TryParse(script.Last(keyword)?.Value, NumberStyles.None, CultureInfo.InvariantCulture, out var count) && count != 1
            ? Math.Min(count, 100)
            : null;

    /// <returns>Null: it needs a shell.</returns>
    private static string? Command(Statement script, Imported into)
    {
        if (script.Last("script") is not { Value: { } text } line)
            return null;
        // Unquoted, its arguments are words of their own.
        var words = string.Join(' ', line.Words.Skip(1)).Split(' ', StringSplitOptions.RemoveEmptyEntries);
        if (words is [var signalled, "-0", var killed] && Path.GetFileName(signalled) == "killall")
            return $"process:{killed[..Math.Min(killed.Length, LongestProcess)]}";
        if (words is [var asked, var name] && Path.GetFileName(asked) is "pidof" or "pgrep")
            return $"process:{name[..Math.Min(name.Length, LongestProcess)]}";
        if (text.IndexOfAny(['<', '>', '|', ';', '&', '$', '`', ',']) >= 0 || words.Length == 0)
        {
            // A track's arguments end at a space or a comma, so only a command without them can be handed to the shell.
            if (words is [var command] && !command.Contains(',', StringComparison.Ordinal))
                return $"script:/bin/sh -c {command}";
            into.Note(line.Place, $"the track script '{text}' needs a shell and is not imported",
                "put the command in a script file, and add the script to 'tracks'");
            return null;
        }
        var program = words[0][0] == '/'
            ? words[0]
            : Folders.Select(folder => Path.Combine(folder, words[0])).FirstOrDefault(File.Exists) ?? $"/usr/bin/{words[0]}";
        return $"script:{string.Join(' ', words.Skip(1).Prepend(program))}";
    }
}
