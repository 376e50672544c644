using System.CommandLine;

namespace OverlayNet.Tools.Parsing;

/// <summary>Phrases that help texts share, and what the manual pages print for an option or a command.</summary>
internal static class HelpText
{
    public const string Repeatable = "Repeatable.", Unchanged = "Unchanged if omitted.";

    /// <summary>The first sentence of the description, for lists of commands.</summary>
    public static string Summary(Command command) => command.Description!.Split(". ")[0].TrimEnd('.') + ".";

    /// <summary>For example <c>-f, --file FILE</c>.</summary>
    public static string Syntax(Option option) =>
        string.Join(", ", option.Aliases.Append(option.Name)) + (option.HelpName is { } value ? $" {value}" : "");

    /// <summary>The description, and what <c>--help</c> shows as "(REQUIRED)".</summary>
    public static string Meaning(Option option) => option.Required ? $"{option.Description} Required." : option.Description ?? "";

    /// <summary>For example <c>overlaynet network rm [OPTIONS] NETWORK...</c>.</summary>
    public static string Usage(Command command)
    {
        var required = command.Options.Where(option => option.Required).Select(option => $"{option.Name} {option.HelpName}");
        var arguments = command.Arguments.Select(argument =>
        {
            var name = argument.Arity.MaximumNumberOfValues > 1 ? $"{argument.Name}..." : argument.Name;
            return argument.Arity.MinimumNumberOfValues == 0 && argument.ValueType != typeof(int?) ? $"[{name}]" : name;
        });
        return command.Subcommands.Count > 0
            ? $"{ParseComplaint.PathOf(command)} COMMAND"
            : string.Join(' ', [ParseComplaint.PathOf(command), "[OPTIONS]", .. required, .. arguments]);
    }
}
