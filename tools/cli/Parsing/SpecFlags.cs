using System.CommandLine;
using System.CommandLine.Parsing;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary>The flags of a create or update command, made from the declarations of the options.</summary>
internal sealed class SpecFlags
{
    private readonly Dictionary<SpecOption, Option<bool?>> _opposites = [];
    private readonly bool _update;

    /// <param name="reference">Makes the flag of an option that names another object, with the given help text.</param>
    public SpecFlags(IEnumerable<SpecOption> options, bool update, Func<SpecOption, string, Option>? reference = null)
    {
        _update = update;
        All = [.. options.Where(option => option.Use != (update ? OptionUse.CreateOnly : OptionUse.UpdateOnly))
            .Select(option => (option, FlagOf(option, reference)))];
        foreach (var (option, flag) in All)
        {
            if (option.Alias is { } alias)
                flag.Aliases.Add(alias);
            flag.Required = option.Required && !update;
            if (update && option.Opposite is var (name, help))
                _opposites[option] = new Option<bool?>(name) { Description = help };
        }
    }

    public IReadOnlyList<(SpecOption Option, Option Flag)> All { get; }

    public void AddTo(Command command)
    {
        foreach (var (option, flag) in All)
        {
            command.Options.Add(flag);
            if (_opposites.TryGetValue(option, out var opposite))
                command.Options.Add(opposite);
        }
    }

    public bool IsGiven(CommandResult result) => All.Any(one => result.GetResult(one.Flag) is { Implicit: false });

    /// <summary>Sets the properties of a request whose flags were given.</summary>
    public TSpec Fill<TSpec>(TSpec spec, ParseResult parsed) where TSpec : class
    {
        foreach (var (option, flag) in All)
        {
            var value = ValueOf(option, flag, parsed);
            if (_opposites.TryGetValue(option, out var opposite) && parsed.GetValue(opposite) is { } isOff)
                value = !isOff.Equals(value) ? !isOff : throw new CommandFailure(ExitCodes.BadInput,
                    $"{flag.Name} and {opposite.Name} cannot be used together", "use only one of the two options");
            if (value is not null)
                (option.FromFlag ?? option.Set)(spec, value);
        }
        return spec;
    }

    private static object? ValueOf(SpecOption option, Option flag, ParseResult parsed) => flag switch
    {
        Option<bool?> isOn => parsed.GetValue(isOn),
        Option<int?> number => parsed.GetValue(number),
        DurationOption duration when option.Type != OptionType.Text => duration.ValueIn(parsed) is { } value
            ? (int)(option.Type == OptionType.Seconds ? value.TotalSeconds : Durations.Milliseconds(value))
            : null,
        Option<string[]> labels when option.Type == OptionType.Labels => Inputs.LabelsOf(parsed.GetValue(labels)),
        Option<string[]> list => parsed.GetValue(list) switch { [""] => [], [_, ..] all => all.ToList(), _ => null },
        _ => parsed.GetValue((Option<string?>)flag) is var text && option.Type == OptionType.Word
            ? Array.Find(option.Words, word => word.Word.Equals(text, StringComparison.OrdinalIgnoreCase)).Value
            : text,
    };

    private Option FlagOf(SpecOption option, Func<SpecOption, string, Option>? reference)
    {
        var (name, help, (min, max)) = (option.Flag, HelpOf(option), option.Range ?? default);
        return option.Type switch
        {
            _ when option.Duration is { } range => new DurationOption(name, range, help),
            OptionType.Text => Inputs.Text(name, help, option.ValueName),
            OptionType.Switch => new Option<bool?>(name) { Description = help },
            OptionType.Number => Inputs.Number(name, min, max, help, option.ValueName),
            OptionType.Word => Inputs.Word(name, help, [.. option.Words.Select(word => word.Word)]),
            OptionType.List => Inputs.Texts(name, help, option.ValueName),
            OptionType.Labels => Inputs.Labels(name, help, removable: _update),
            OptionType.Ports => Inputs.Ports(help, removable: _update),
            OptionType.Address4 => Inputs.Address(name, help, AddressFamily.InterNetwork),
            OptionType.Address6 => Inputs.Address(name, help, AddressFamily.InterNetworkV6),
            OptionType.Prefix4 => Inputs.Prefix(name, help, AddressFamily.InterNetwork),
            OptionType.Prefix6 => Inputs.Prefix(name, help, AddressFamily.InterNetworkV6),
            OptionType.Prefixes => Inputs.Prefixes(name, help),
            _ => reference!(option, help),
        };
    }

    private string HelpOf(SpecOption option)
    {
        if (_update && option.UpdateHelp is { } whole)
            return whole;
        if (option is { Type: OptionType.Switch, Default: null } || (option.Required && !_update))
            return option.Help;
        if (!_update)
            return $"{option.Help} Default: {option.Default ?? DefaultOf(option)}.";
        var replaces = option is { IsRepeatable: true, Use: OptionUse.CreateAndUpdate, FromFlag: null };
        return $"{option.Help} {(replaces ? $"Replaces the current list; see {option.Flag}-add. " : "")}{HelpText.Unchanged}";
    }

    private static string DefaultOf(SpecOption option) => option is { Initial: int count, Duration.BareUnit: { } unit }
        ? Durations.Format(count * unit)
        : option.Text(SpecOption.IsEmpty(option.Initial) ? null : option.Initial);
}
