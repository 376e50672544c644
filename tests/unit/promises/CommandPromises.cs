using System.Collections;
using System.CommandLine;
using System.Globalization;
using OverlayNet.TestHarness.Compatibility;
using OverlayNet.Tools;
using OverlayNet.Tools.Output;

namespace OverlayNet.UnitTests.Promises;

/// <summary>Commands, flags, arguments and exit codes of <c>overlaynet</c>.</summary>
internal static class CommandPromises
{
    // What an option of a fixed set of words is described by (Inputs.Word).
    private const string WordHelp = "WORD";

    public static void List(PromiseList list)
    {
        list.Add("exit code done", Number(ExitCodes.Ok));
        list.Add("exit code failed", Number(ExitCodes.Failed));
        list.Add("exit code bad input", Number(ExitCodes.BadInput));
        List(list, CommandLine.Root(), "overlaynet");
    }

    private static void List(PromiseList list, Command command, string path)
    {
        list.Add(path, [
            .. command.Options.Where(option => option.Required).Select(option => $"!{option.Name}"),
            .. command.Arguments.Where(argument => argument.Arity.MinimumNumberOfValues > 0).Select((_, place) => $"!argument-{place + 1}"),
        ]);
        foreach (var option in command.Options)
        {
            list.Add($"{path} {option.Name}", [
                .. option.Aliases, .. Values(option.ValueType, option.Arity),
                .. option.HelpName == WordHelp
                    ? option.Description![(option.Description!.LastIndexOf(':') + 1)..].Split(',').Select(word => $"={word.Trim()}")
                    : [],
                .. option.HasDefaultValue && option.ValueType != typeof(bool)
                    ? [$"default={Text(option.GetDefaultValue())}"]
                    : Array.Empty<string>(),
                .. option.Recursive ? ["everywhere"] : Array.Empty<string>(),
            ]);
        }
        foreach (var (argument, place) in command.Arguments.Select((argument, index) => (argument, index + 1)))
            list.Add($"{path} argument {place}", Values(argument.ValueType, argument.Arity));
        foreach (var child in command.Subcommands)
        {
            foreach (var name in child.Aliases.Prepend(child.Name))
                List(list, child, $"{path} {name}");
        }
    }

    /// <summary>Whoever takes any text also takes a number, and whoever takes many values also takes one.</summary>
    private static IEnumerable<string> Values(Type type, ArgumentArity arity)
    {
        var single = type.IsArray ? type.GetElementType()! : Nullable.GetUnderlyingType(type) ?? type;
        if (single == typeof(bool) || arity.MaximumNumberOfValues == 0)
            return ["flag"];
        return ["number", .. single == typeof(string) ? ["text"] : Array.Empty<string>(),
            .. arity.MaximumNumberOfValues > 1 ? ["several"] : Array.Empty<string>()];
    }

    private static string Text(object? value) => value switch
    {
        null => "none",
        string text => text.Length == 0 ? "none" : text,
        IEnumerable many => string.Join(',', many.Cast<object>().Select(Text).DefaultIfEmpty("none")),
        _ => Convert.ToString(value, CultureInfo.InvariantCulture)!,
    };

    private static string Number(int value) => value.ToString(CultureInfo.InvariantCulture);
}
