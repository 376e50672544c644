using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>The command of a <c>script</c> or <c>notify</c> line, and how keepalived runs it.</summary>
/// <param name="User">Null: keepalived's default, which is also the daemon's.</param>
internal sealed record ScriptCommand(IReadOnlyList<string> Words, string? User, bool Secure)
{
    private static readonly string[] ShellOperators = ["|", "||", "&&", ";", "&", "<", ">", ">>", "2>", "2>&1", "&>", ">/dev/null"];

    public string Text => CommandSyntax.Join(Words);

    /// <param name="account">The user and group that the configuration gives for this command, if any.</param>
    /// <returns>Null: it cannot be run, which has been noted.</returns>
    public static ScriptCommand? Read(Statement line, IReadOnlyList<string> account, HostFile host, Imported into)
    {
        // keepalived removes one level of quoting to find the command, and another to split it.
        if (line.QuotedWords is not [_, var text, ..] || CommandSyntax.Split(text) is not [{ Length: > 0 }, ..] words)
        {
            into.Note(line.Place, $"'{line.Keyword}' has no command, or an unclosed quote", "the script is ignored, as in keepalived");
            return null;
        }
        if (words.Exists(word => word.Contains('\0')))
            throw new InputException(line.Place, $"the command of '{line.Keyword}' has an escape for a NUL byte", "remove the escape");
        var isSecure = host.Global.Last("enable_script_security") is not null;
        var common = host.Global.Last("script_user")?.Words.Skip(1).ToList() ?? (isSecure ? ["keepalived_script"] : []);
        var names = (account.Count > 0 ? account : common).Take(2).ToList();
        if (!names.TrueForAll(CommandSyntax.IsUserName))
        {
            into.Note(line.Place, $"'{string.Join(' ', names)}' is not a valid user and group, so {words[0]} is not imported",
                "if these words are arguments, put them in the same quotes as the program, and import again");
            return null;
        }
        if (words.Skip(1).FirstOrDefault(ShellOperators.Contains) is { } symbol)
            into.Note(line.Place, $"'{symbol}' is passed to {words[0]} as an argument, as in keepalived 2",
                "if the command needs a shell, write it as /bin/sh -c '...'");
        if (Path.GetFileName(words[0]) is "sudo" or "su")
            into.Note(line.Place, $"{words[0]} cannot gain privileges under the daemon's systemd unit, which sets NoNewPrivileges",
                "run the command directly, with ',user=root'");
        if (ProgramFile.LacksInterpreter(words[0]))
            into.Note(line.Place, $"{words[0]} does not begin with '#!', so keepalived cannot start it",
                "OverlayNet runs it with /bin/sh; remove it from the cluster file if it should still have no effect");
        return new ScriptCommand(Runnable(words), names.Count == 0 ? null : string.Join(':', names), isSecure && names.Contains("root"));
    }

    /// <summary>Why it cannot be run on the host of the import; null: it can.</summary>
    public string? Problem() => ProgramFile.Problem(Words[0], Secure);

    private static List<string> Runnable(List<string> words) => words[0][0] switch
    {
        // "</dev/tcp/HOST/PORT" is the one form that keepalived gives to the shell.
        '<' => ["/bin/sh", "-c", string.Join(' ', words.Skip(1).Select(word => $"'{word}'").Prepend(words[0]))],
        // keepalived runs in the root directory.
        not '/' when words[0].Contains('/', StringComparison.Ordinal) => [Path.GetFullPath(words[0], "/"), .. words.Skip(1)],
        _ => words,
    };
}
