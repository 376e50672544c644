using System.CommandLine;
using System.CommandLine.Parsing;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Parsing;

/// <summary>What is wrong with a command line as it was typed, and what to type instead.</summary>
internal sealed record ParseComplaint(string Message, string Remedy)
{
    /// <returns>Null: the command can run.</returns>
    public static ParseComplaint? Of(ParseResult parsed)
    {
        var command = parsed.CommandResult.Command;
        var help = $"see '{PathOf(command)} --help'";
        if (UnknownOption(parsed) is { } option)
            return new ParseComplaint($"there is no option '{option}'",
                Join(OtherTools.Option(command, option) ?? DidYouMean(option, Options(command)), help));
        if (parsed.Errors.Count == 0)
            return null;
        if (command.Subcommands.Count > 0 && parsed.UnmatchedTokens.Count == 0 && parsed.Errors[0].SymbolResult is CommandResult)
            return new ParseComplaint($"'{PathOf(command)}' needs a command",
                $"{help}. Commands: {string.Join(", ", command.Subcommands.Where(verb => !verb.Hidden).Select(verb => verb.Name))}");
        // A word that fits nowhere explains the complaint about what is then missing.
        if (parsed.UnmatchedTokens is [var word, ..])
        {
            return command.Subcommands.Count > 0
                ? new ParseComplaint($"there is no command '{word}'{(command is RootCommand ? "" : $" of '{PathOf(command)}'")}",
                    Join(OtherTools.Command(command, word) ?? DidYouMean(
                        word, command.Subcommands.Where(verb => !verb.Hidden).SelectMany(verb => verb.Aliases.Prepend(verb.Name))), help))
                : new ParseComplaint($"unexpected argument '{word}' for '{PathOf(command)}'", help);
        }
        var cause = parsed.Errors[0];
        // The parser's own words for a missing argument do not say which one.
        var message = cause.SymbolResult is ArgumentResult { Tokens.Count: 0 } argument
            ? $"the required argument {argument.Argument.Name} is missing"
            : cause.Message;
        var halves = message.Split('\n', 2);
        return new ParseComplaint(halves[0], halves.Length == 2 ? halves[1] : help);
    }

    /// <summary>The command as it is typed, with the program's name in front.</summary>
    public static string PathOf(Command command)
    {
        var names = new List<string>();
        for (Symbol? symbol = command; symbol is not null; symbol = symbol.Parents.FirstOrDefault())
            names.Insert(0, symbol is RootCommand ? "overlaynet" : symbol.Name);
        return string.Join(' ', names);
    }

    /// <summary>
    /// The parser takes an option that it does not know for an argument, and so for the name of something to remove. Here a word that
    /// begins with '-' is never an argument, unless it comes after '--' or belongs to a program that is to be run.
    /// </summary>
    private static string? UnknownOption(ParseResult parsed)
    {
        var taken = new HashSet<Token>(ReferenceEqualityComparer.Instance);
        Token? program = null;
        for (SymbolResult? at = parsed.CommandResult; at is CommandResult command; at = at.Parent)
        {
            foreach (var child in command.Children)
            {
                if (child is OptionResult { Option.AllowMultipleArgumentsPerToken: false }
                    || (child is ArgumentResult { Argument: var number } && number.ValueType == typeof(int?)))
                    taken.UnionWith(child.Tokens);
                if (child is ArgumentResult { Argument: ProgramArgument, Tokens: [var first, ..] })
                    program = first;
            }
        }
        foreach (var token in parsed.Tokens)
        {
            if (token.Type == TokenType.DoubleDash)
                return null;
            if (token is { Type: TokenType.Argument, Value: ['-', _, ..] } && !taken.Contains(token))
                return token.Value.Split('=')[0];
            if (ReferenceEquals(token, program))
                return null;
        }
        return null;
    }

    private static IEnumerable<string> Options(Command command)
    {
        for (Symbol? at = command; at is Command one; at = at.Parents.FirstOrDefault())
        {
            foreach (var option in one.Options.Where(option => !option.Hidden && (one == command || option.Recursive)))
            {
                yield return option.Name;
                foreach (var alias in option.Aliases.Where(alias => alias.StartsWith('-')))
                    yield return alias;
            }
        }
    }

    private static string? DidYouMean(string word, IEnumerable<string> known) =>
        NearestWord.Of(word, known) is { } near ? $"did you mean '{near}'?" : null;

    private static string Join(string? hint, string help) =>
        hint is null ? help : $"{hint}{(hint.EndsWith('?') ? " S" : "; s")}{help[1..]}";
}

/// <summary>A program and its arguments: what follows the program's name is not ours.</summary>
internal sealed class ProgramArgument(string name) : Argument<string[]>(name);
