using System.CommandLine;
using System.CommandLine.Help;
using System.Text.RegularExpressions;
using OverlayNet.Tools;
using OverlayNet.Tools.Help;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.UnitTests.Tools;

/// <summary>Help gives the meaning, the unit and the default of every option.</summary>
public sealed partial class HelpTests
{
    // A value's placeholder, and what the description of such a value must contain.
    private static readonly Dictionary<string, string> Units = new()
    {
        ["DURATION"] = @"Range: \w+ to \w+.*; a number without a unit is (milli)?seconds|sequence number.*with a unit: \d+s",
        ["BYTES"] = @"\bbytes\b",
        ["MB"] = @"\bmegabytes\b",
    };

    // Placeholders of numbers that have no unit.
    private static readonly string[] Unitless = ["N", "COUNT", "PID", "PORT", "VNI", "VRID", "WEIGHT"];

    [Fact]
    public void Every_command_argument_and_option_is_described_in_sentences()
    {
        var symbols = Commands().SelectMany(command => command.Arguments.Concat<Symbol>(OptionsOf(command)).Prepend(command)
            .Select(symbol => (Command: command, Symbol: symbol)));

        AssertNone(symbols.Where(one => !Sentences().IsMatch(one.Symbol.Description ?? "")));
    }

    [Fact]
    public void Every_option_with_a_value_says_what_omitting_it_means()
    {
        var values = Options().Where(one => one.Option.ValueType != typeof(bool) && one.Option.ValueType != typeof(bool?)).ToList();

        Assert.True(values.Count > 150);
        AssertNone(values.Where(one => one.Option.HelpName is null));
        AssertNone(values.Where(one => !Omission().IsMatch(HelpText.Meaning(one.Option))));
    }

    [Fact]
    public void Every_optional_argument_says_what_omitting_it_means() =>
        AssertNone(Commands().SelectMany(command => command.Arguments
            .Where(argument => argument.Arity.MinimumNumberOfValues == 0 && argument.ValueType != typeof(int?))
            .Where(argument => !Omission().IsMatch(argument.Description!)).Select(argument => (command, argument))));

    /// <summary>--network only helps to find the object.</summary>
    [Fact]
    public void Options_of_update_commands_promise_no_default() =>
        AssertNone(Options().Where(one => one.Command.Name is "update" or "set-health" && one.Option.Name != "--network"
            && one.Option.Description!.Contains("Default:", StringComparison.Ordinal)));

    [Fact]
    public void Every_repeatable_option_says_so() =>
        AssertNone(Options().Where(one =>
            one.Option.ValueType.IsArray != one.Option.Description!.Contains(HelpText.Repeatable, StringComparison.Ordinal)));

    [Fact]
    public void Every_duration_and_size_states_its_unit()
    {
        var numbers = Options().Where(one => one.Option.ValueType == typeof(int?) || TimeOrSize().IsMatch(one.Option.Name)
            || UnitOf(one.Option) is not null).Where(one => one.Option.ValueType != typeof(bool)).ToList();

        Assert.True(numbers.Count > 40);
        AssertNone(numbers.Where(one => UnitOf(one.Option) is { } unit
            ? !Regex.IsMatch(one.Option.Description!, unit)
            : TimeOrSize().IsMatch(one.Option.Name) || !Unitless.Contains(one.Option.HelpName)));
    }

    [Fact]
    public void Every_command_has_an_example() =>
        AssertNone(Commands().OfType<CliCommand>().Where(command => command is { Hidden: false, Examples: [] })
            .Select(command => ((Command)command, command)));

    [Fact]
    public void Long_lists_of_options_are_grouped_by_task() => AssertNone(
        from command in Commands()
        from options in HelpGroups.OptionsOf(command)
        where options.Title == "Other" || (options.Title.Length == 0 && options.Members.Count > HelpGroups.MaxUngroupedOptions)
        from option in options.Members
        select (command, option));

    [Fact]
    public void Help_shows_every_option_and_command_once_and_fits_a_terminal()
    {
        foreach (var command in Commands())
        {
            using var page = new StringWriter();
            HelpPage.Write(page, command, 80);
            var lines = page.ToString().Split('\n').TakeWhile(line => line != "Examples:").ToList();

            var terms = command.Options.Select(HelpText.Syntax)
                .Concat(command.Subcommands.Where(verb => !verb.Hidden).Select(verb => verb.Name));
            Assert.All(terms, term => Assert.Single(lines, line => $"{line}  ".StartsWith($"  {term}  ", StringComparison.Ordinal)));
            Assert.DoesNotContain(lines, line => line.Length > 80 && line.Trim() != HelpText.Usage(command) && line.Trim().Contains(' '));
        }
    }

    [Fact]
    public async Task Common_options_come_first_and_global_ones_last()
    {
        var headings = (await Cli.Run("service", "update", "--help")).Output.Split('\n').Where(line => line.EndsWith("Options:")).ToList();

        Assert.Equal(("Common Options:", "Global Options:"), (headings[0], headings[^1]));
    }

    [Fact]
    public async Task A_command_that_refuses_a_peer_does_not_offer_one()
    {
        Assert.Contains("--peer", (await Cli.Run("service", "wait", "--help")).Output);
        Assert.DoesNotContain("--peer", (await Cli.Run("service", "rollout", "--help")).Output);
    }

    [Fact]
    public void Every_list_of_an_update_command_has_add_and_rm() => AssertNone(Options().Where(one =>
        one.Command.Name == "update" && one.Option.ValueType.IsArray && !Regex.IsMatch(one.Option.Name, "-(add|rm)$")
        && one.Command.Options.Count(other => other.Name == $"{one.Option.Name}-add" || other.Name == $"{one.Option.Name}-rm") != 2));

    [Theory]
    [InlineData("node")]
    [InlineData("network")]
    [InlineData("service")]
    [InlineData("endpoint")]
    [InlineData("floating-vip")]
    public void Every_kind_of_object_can_be_filtered_inspected_and_labelled(string kind) => Assert.All(
        ["ls --filter label=a", "inspect x", "update --label-add a=b --label-rm c x"],
        line => Assert.Null(ParseComplaint.Of(CommandLine.Root().Parse($"{kind} {line}"))));

    private static string? UnitOf(Option option) => Units.GetValueOrDefault(option.HelpName?.Split('|')[^1] ?? "");

    private static IEnumerable<Command> Commands() => Below(CommandLine.Root());

    private static IEnumerable<Command> Below(Command command) => command.Subcommands.SelectMany(Below).Prepend(command);

    private static IEnumerable<Option> OptionsOf(Command command) =>
        command.Options.Where(option => option is not (HelpOption or VersionOption));

    private static IEnumerable<(Command Command, Option Option)> Options() =>
        Commands().SelectMany(command => OptionsOf(command).Select(option => (command, option)));

    private static void AssertNone<T>(IEnumerable<(Command Command, T Symbol)> wrong) where T : Symbol
    {
        var lines = wrong.Select(one => $"{ParseComplaint.PathOf(one.Command)} {one.Symbol.Name}: {one.Symbol.Description}").ToList();
        Assert.True(lines.Count == 0, string.Join('\n', lines));
    }

    // At least two words, ending with a full stop or with the allowed values.
    [GeneratedRegex(@"^[A-Z]\S* .*\.( One of: [\w, -]+)?$")]
    private static partial Regex Sentences();

    [GeneratedRegex(@"\. (Default: \S|Required\b|Unchanged if omitted\.)")]
    private static partial Regex Omission();

    [GeneratedRegex("(after|delay|duration|every|interval|limit|mtu|size|timeout|ttl)$")]
    private static partial Regex TimeOrSize();
}
