using System.CommandLine;

namespace OverlayNet.Tools.Parsing;

/// <summary>What people type before they know the commands: <c>networks</c> for <c>network ls</c>, <c>help network</c> for <c>network
/// --help</c>.</summary>
internal static class FirstWords
{
    public static IReadOnlyList<string> Understand(RootCommand root, IReadOnlyList<string> words)
    {
        var at = 0;
        while (at < words.Count && words[at].StartsWith('-'))
            at += words[at] is "--socket" or "--host" or "-H" ? 2 : 1;
        if (at >= words.Count)
            return words;
        var (before, word, rest) = (words.Take(at), words[at], words.Skip(at + 1).ToList());
        if (word == "help")
            return [.. before, .. rest, "--help"];
        if (rest is ["help", ..] && root.Subcommands.Any(command => IsNamed(command, word) && command.Subcommands.Count > 0))
            return [.. before, word, .. rest.Skip(1), "--help"];
        if (word is not [.. var singular, 's'] || root.Subcommands.FirstOrDefault(
            command => IsNamed(command, singular) && command.Subcommands.Any(verb => verb.Name == "ls")) is not { } noun)
            return words;
        var isList = rest.Count == 0 || (rest[0].StartsWith('-') && rest[0] is not ("-h" or "--help" or "-?"));
        return [.. before, noun.Name, .. isList ? ["ls"] : Array.Empty<string>(), .. rest];
    }

    private static bool IsNamed(Command command, string word) => command.Name == word || command.Aliases.Contains(word);
}
