using System.CommandLine;
using System.CommandLine.Parsing;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Parsing;

/// <summary>
/// Reads the value in <c>--switch=VALUE</c>. System.CommandLine knows only true and false: it would take <c>--encrypted=no</c> for the
/// switch turned on, followed by the argument "no".
/// </summary>
internal static class SwitchValues
{
    /// <summary>Parses a command line with the value of each switch rewritten to true or false.</summary>
    /// <param name="complaint">Not null: a switch has an unknown value.</param>
    public static ParseResult Parse(RootCommand root, IReadOnlyList<string> arguments, out ParseComplaint? complaint)
    {
        complaint = null;
        var parsed = root.Parse(arguments);
        var switches = new HashSet<string>();
        for (SymbolResult? at = parsed.CommandResult; at is CommandResult command; at = at.Parent)
            switches.UnionWith(command.Children.OfType<OptionResult>().Select(result => result.Option)
                .Where(option => option is Option<bool> or Option<bool?>).SelectMany(option => option.Aliases.Append(option.Name)));
        var rewritten = arguments.ToList();
        for (var i = 0; i < arguments.Count && arguments[i] != "--"; i++)
        {
            if (arguments[i].Split(['=', ':'], 2) is not [var name, { Length: > 0 } value] || !switches.Contains(name))
                continue;
            if (Booleans.Parse(value) is { } isOn)
                rewritten[i] = $"{name}={Booleans.Format(isOn)}";
            else
                complaint ??= new ParseComplaint($"{name} '{value}' is neither true nor false", $"write {name}=true or {name}=false");
        }
        return rewritten.SequenceEqual(arguments) ? parsed : root.Parse(rewritten);
    }
}
