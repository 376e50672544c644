using System.Globalization;

namespace OverlayNet.Contracts.Input;

/// <summary>The limits on the files that the CLI and the daemon read. docs/reference/limits.md lists them.</summary>
public sealed class InputLimit
{
    private const string Split = "check that these are the right files, or split the input across several commands";
    private const string WriteOut = "check for definitions that multiply each other, or repeat less";

    public static readonly InputLimit Bytes = new(64 << 20, "the input is larger than", null, Split),
        ConfigurationBytes = new(1 << 20, "the file is larger than", null, "check that this is the right file"),
        Files = new(20_000, "the input exceeds", "files and includes", "check the includes, or combine files"),
        Items = new(1_000_000, "the file exceeds", "lines or values", Split),
        JsonItems = new(2_000_000, "the file exceeds", "lines or values", Split),
        Words = new(4_000_000, "the configuration exceeds", "words", Split),
        Depth = new(64, "this is nested more deeply than", "levels", "check for a missing closing bracket or a circular definition"),
        ExpandedValues = new(1_000_000, "aliases, sequences, includes and shared settings expand past", "values", WriteOut),
        ExpandedText = new(32_000_000, "aliases, variables and includes expand past", "characters", WriteOut),
        SearchedNames = new(200_000, "the include patterns search more than", "file names", "use fewer wildcards and braces"),
        Range = new(4096, "this range exceeds", "addresses", "list only the addresses that are in use"),
        Addresses = new(100_000, "the virtual servers exceed", "addresses", "list only the addresses that are in use"),
        Objects = new(32_768, "the files exceed", "objects", "apply them in parts, each with its own 'name:'"),
        RequestBytes = new(16 << 20, "the objects make a request larger than", null, "apply them in parts, each with its own 'name:'"),
        ValueBytes = new(65_536, "a value of this object exceeds", "bytes", "shorten it"),
        Entries = new(32_768, "this list or mapping exceeds", "entries", "shorten it, or apply it in parts with different 'name:' keys"),
        Aliases = new(ServiceOptions.MaxAliases, "this service exceeds", "aliases on one network", "remove some of them"),
        Ports = new(ServiceOptions.MaxPorts, "this service exceeds", "ports", "remove entries from 'expose', or use port ranges");

    private readonly string _subject, _remedy;
    private readonly string? _unit;

    /// <param name="unit">Null: bytes.</param>
    private InputLimit(int max, string subject, string? unit, string remedy) =>
        (Max, _subject, _unit, _remedy) = (max, subject, unit, remedy);

    public int Max { get; }

    /// <exception cref="InputException">The amount is past the limit.</exception>
    public void Check(Place place, long amount)
    {
        if (amount > Max)
            throw Exceeded(place);
    }

    public InputException Exceeded(Place place) => new(place, $"{_subject} the limit of {this}", _remedy) { IsLimit = true };

    public override string ToString() =>
        _unit is null ? $"{Max >> 20} MiB" : string.Create(CultureInfo.InvariantCulture, $"{Max:N0} {_unit}");
}
