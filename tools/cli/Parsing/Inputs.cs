using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary>
/// Options and arguments that check what they can before the daemon is asked. A complaint is two lines: what is wrong
/// with which value, and what to do instead (see <see cref="Complaint"/>).
/// </summary>
internal static class Inputs
{
    /// <summary>What help shows for the value of <see cref="Word"/>.</summary>
    private const string WordHelp = "WORD";

    /// <summary>Joins both halves of a complaint for <see cref="SymbolResult.AddError"/>; <see cref="CommandLine"/> splits them.</summary>
    public static string Complaint(string message, string remedy) => $"{message}\n{remedy}";

    public static Option<string?> Text(string name, string description, string help) =>
        new(name) { Description = description, HelpName = help };

    public static Option<string[]> Texts(string name, string description, string help, params string[] aliases) =>
        new(name, aliases) { Description = $"{description} {HelpText.Repeatable}", HelpName = help, DefaultValueFactory = _ => [] };

    public static Option<int?> Number(string name, int min, int max, string description, string help) => new(name)
    {
        Description = WithRange(description, min, max),
        HelpName = help,
        CustomParser = result => ParseNumber(result, name, min, max),
    };

    public static Argument<int?> NumberArgument(string name, int min, int max, string description) => new(name)
    {
        Description = WithRange(description, min, max),
        CustomParser = result => ParseNumber(result, name, min, max),
    };

    /// <summary>An address; with a family, only one of that family.</summary>
    public static Option<string?> Address(string name, string description, AddressFamily? family = null)
    {
        var option = Text(name, description, "ADDRESS");
        option.Validators.Add(result => Each(result, value =>
        {
            if (!AddressSyntax.TryParse(value, out var address) || (family is { } wanted && address.AddressFamily != wanted))
                result.AddError(Complaint($"{name} '{value}' is not an {FamilyName(family)} address",
                    $"give an address such as {(family == AddressFamily.InterNetworkV6 ? "fd00:10::5" : "10.10.0.5")}"));
        }));
        return option;
    }

    /// <summary>Prefixes in CIDR form, of either family.</summary>
    public static Option<string[]> Prefixes(string name, string description)
    {
        var option = Texts(name, description, "CIDR");
        option.Validators.Add(result => Each(result, value => CheckPrefix(result, name, value, null)));
        return option;
    }

    public static Option<string?> Prefix(string name, string description, AddressFamily? family = null)
    {
        var option = Text(name, description, "CIDR");
        option.Validators.Add(result => Each(result, value => CheckPrefix(result, name, value, family)));
        return option;
    }

    /// <summary><c>KEY=VALUE</c>, any number.</summary>
    /// <param name="removable">An empty text alone stands for no labels.</param>
    public static Option<string[]> Labels(string name = "--label", string description = "Label to set. Default: none.",
        bool removable = false)
    {
        var option = Texts(name, description, "KEY=VALUE");
        option.Validators.Add(result => Each(result, value =>
        {
            if (value.IndexOf('=') < 1 && !(removable && value.Length == 0 && result.Tokens.Count == 1))
                result.AddError(Complaint($"{name} '{value}' is not in the form KEY=VALUE", $"write, for example, {name} tier=front"));
        }));
        return option;
    }

    public static Dictionary<string, string>? LabelsOf(string[]? labels)
    {
        if (labels is not { Length: > 0 })
            return null;
        if (labels is [""])
            return [];
        var map = new Dictionary<string, string>();
        foreach (var label in labels)
        {
            var split = label.IndexOf('=');
            map[label[..split]] = label[(split + 1)..];
        }
        return map;
    }

    /// <summary>One word of a fixed set, compared without regard to case.</summary>
    /// <remarks>The description must end with the words: the compatibility test reads them from there.</remarks>
    public static Option<string?> Word(string name, string description, params string[] words)
    {
        var option = new Option<string?>(name) { Description = $"{description} One of: {string.Join(", ", words)}", HelpName = WordHelp };
        option.Validators.Add(result => Each(result, value =>
        {
            if (!words.Contains(value, StringComparer.OrdinalIgnoreCase))
                result.AddError(Complaint($"{name} '{value}' is unknown", $"use one of {string.Join(", ", words)}"));
        }));
        option.CompletionSources.Add(words);
        return option;
    }

    /// <summary><c>[NAME=][PUB:]TARGET[/PROTO]</c>, any number.</summary>
    public static Option<string[]> Ports(string description, bool removable)
    {
        var option = Texts("--port", description, "[NAME=][PUB:]TARGET[/PROTO]", "-p");
        option.Validators.Add(result => Each(result, value =>
        {
            if (PortSyntax.Mapping(PortSyntax.SplitService(value).Mapping, out var problem) is null
                && !(removable && value.Length == 0 && result.Tokens.Count == 1))
                result.AddError(Complaint($"--port '{value}': {problem}", PortSyntax.MappingRemedy));
        }));
        return option;
    }

    private static void CheckPrefix(OptionResult result, string name, string value, AddressFamily? family)
    {
        var slash = value.LastIndexOf('/');
        if (slash < 0
            || !AddressSyntax.TryParse(value[..slash], out var address)
            || !IsNumber(value[(slash + 1)..], 0, address.AddressFamily == AddressFamily.InterNetwork ? 32 : 128, out var length)
            || (family is { } wanted && wanted != address.AddressFamily))
        {
            result.AddError(Complaint(
                $"{name} '{value}' is not an {FamilyName(family)} prefix in CIDR form",
                $"give a prefix such as {(family == AddressFamily.InterNetworkV6 ? "fd00:10::/64" : "10.10.0.0/24")}"));
            return;
        }
        var network = NetworkAddress(address, length);
        if (!network.Equals(address))
            result.AddError(Complaint($"{name} '{value}' has bits set beyond its /{length}", $"write it as {network}/{length}"));
    }

    private static string WithRange(string description, int min, int max) => max == int.MaxValue
        ? description
        : string.Create(CultureInfo.InvariantCulture, $"{description} Range: {min}-{max}.");

    private static IPAddress NetworkAddress(IPAddress address, int length)
    {
        var bytes = address.GetAddressBytes();
        for (var bit = length; bit < bytes.Length * 8; bit++)
            bytes[bit / 8] &= (byte)~(0x80 >> (bit % 8));
        return new IPAddress(bytes);
    }

    private static int? ParseNumber(ArgumentResult result, string name, int min, int max)
    {
        var text = result.Tokens[^1].Value;
        if (IsNumber(text, min, max, out var number))
            return number;
        result.AddError(Complaint(
            string.Create(CultureInfo.InvariantCulture, $"{name} '{text}' is not a number from {min} to {max}"),
            string.Create(CultureInfo.InvariantCulture, $"give a whole number from {min} to {max}")));
        return null;
    }

    private static bool IsNumber(string text, int min, int max, out int number) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number) && number >= min && number <= max;

    private static void Each(OptionResult result, Action<string> check)
    {
        foreach (var token in result.Tokens)
            check(token.Value);
    }

    private static string FamilyName(AddressFamily? family) => family switch
    {
        AddressFamily.InterNetwork => "IPv4",
        AddressFamily.InterNetworkV6 => "IPv6",
        _ => "IP",
    };
}
