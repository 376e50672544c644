using System.CommandLine;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Parsing;

/// <summary>A flag that takes a duration. Its help and its error state the range.</summary>
internal sealed class DurationOption : Option<string?>
{
    public DurationOption(string name, DurationRange range, string description) : base(name)
    {
        Range = range;
        Description = $"{description} Range: {range.Help}.";
        HelpName = "DURATION";
        Validators.Add(result =>
        {
            if (result.Tokens is [.., { Value: var text }] && range.Parse(text) is null)
                result.AddError(Inputs.Complaint($"{name} '{text}' is not a valid duration for this option", range.Remedy));
        });
    }

    public DurationRange Range { get; }

    /// <returns>Null: the flag was not given.</returns>
    public TimeSpan? ValueIn(ParseResult parsed) => Range.Parse(parsed.GetValue(this));
}
