using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Checks the programs that a floating VIP runs and their users, and parses <c>--notify-script</c>. Pure.</summary>
/// <remarks>Every method throws a <see cref="RegistryException"/> that names the field, its value and the remedy.</remarks>
internal static class VipPrograms
{
    private const string ScriptsField = "notifyScripts";

    public static string? Path(string field, string? path) => path is null or ['/', ..] ? path : throw Refuse.Invalid(
        "invalid-program", field, path, "expected an absolute path",
        "give an absolute path that exists on every node, such as /usr/local/sbin/moved");

    public static string? User(string? name) => name is null || CommandSyntax.IsUserName(name) ? name : throw Refuse.Invalid(
        "invalid-user", "scriptUser", name, "expected a valid user name",
        "name a user that exists on every node, such as keepalived_script");

    public static string Account(string field, string text) => CommandSyntax.IsAccount(text) ? text : throw Refuse.Invalid(
        "invalid-user", field, text, "expected USER or USER:GROUP", "name a user that exists on every node, such as user=nobody");

    public static List<string> Words(string field, string text) => CommandSyntax.Split(text) switch
    {
        null => throw Refuse.Invalid("invalid-program", field, text, "a quote is not closed, or the command ends in a backslash",
            "close the quote; write a literal quote or backslash with a backslash before it"),
        [] or ["", ..] => throw Refuse.Invalid("invalid-program", field, text, "the command is empty", "give a program and its arguments"),
        var words when words.Exists(word => word.Contains('\0', StringComparison.Ordinal)) =>
            throw Refuse.Invalid("invalid-program", field, text, "an argument contains a NUL character", "remove the escape"),
        var words => words,
    };

    /// <summary>The program is an absolute path, or a name to look up in PATH.</summary>
    public static void CheckCommand(string field, string text)
    {
        if (Words(field, text)[0] is var program && program.Contains('/', StringComparison.Ordinal))
            Path(field, program);
    }

    /// <summary><c>[STATE=]COMMAND[,SETTING]...</c></summary>
    public static VipNotifyScript NotifyScript(string spec, string? syncGroup)
    {
        var parts = CommandSyntax.SplitSettings(spec);
        var script = new VipNotifyScript { Command = parts[0] };
        if (parts[0].Split('=', 2) is [var word, var command] && word.All(char.IsAsciiLetter))
            script = new VipNotifyScript
            {
                Command = command,
                State = Enum.TryParse<VipNotifyState>(word, ignoreCase: true, out var state)
                    ? state
                    : throw Invalid($"'{word}' is not a state", "use master, backup, fault or stop"),
            };
        CheckCommand(ScriptsField, script.Command);
        foreach (var part in parts.Skip(1))
        {
            var (name, value) = part.Split('=', 2) is [var left, var right] ? (left, right) : (part, "");
            script = (name, name == part ? true : Booleans.Parse(value)) switch
            {
                ("group", { } on) => script with { Group = on },
                ("secure", { } on) => script with { Secure = on },
                ("user", _) => script with { User = Account(ScriptsField, value) },
                ("node", _) when value.Length > 0 => script with { Node = value },
                ("name", _) when CommandSyntax.Split(value) is [var text] => script with { Name = text },
                _ => throw Invalid($"'{part}' is not a valid setting",
                    "use name=NAME, group, user=USER[:GROUP], secure or node=NAME; quote a comma that belongs to the command"),
            };
        }
        if (script is { State: not null, Name: not null })
            throw Invalid("a script for one state receives no NAME argument", "leave name= out");
        return script.Group && syncGroup is null
            ? throw Invalid("the floating VIP is not in a sync group", "leave group out, or create the floating VIP with --sync-group")
            : script;

        RegistryException Invalid(string problem, string remedy) => Refuse.Invalid("invalid-field", ScriptsField, spec, problem, remedy);
    }

    /// <summary>Replaces the <c>node=</c> references in the tracks and notify scripts with the nodes' names.</summary>
    /// <param name="before">The names that it has stay valid, because a removed node may join again.</param>
    public static FloatingVip ResolveNodes(Snapshot snapshot, FloatingVip vip, FloatingVip before)
    {
        var known = before.Tracks.Select(track => track.Node).Concat(before.NotifyScripts?.Select(script => script.Node) ?? []).ToHashSet();
        string? NameOf(string? node) => node is null || known.Contains(node) ? node : Resolve.Node(snapshot, node).Name;
        return vip with
        {
            Tracks = [.. vip.Tracks.Select(track => track with { Node = NameOf(track.Node) })],
            NotifyScripts = vip.NotifyScripts?.Select(script => script with { Node = NameOf(script.Node) }).ToList(),
        };
    }
}
