using System.Globalization;
using System.Text.RegularExpressions;
using OverlayNet.Kernel;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>A namespace's nftables rules in nft's own words, by their handles.</summary>
internal sealed partial class RuleTexts
{
    private readonly Dictionary<(string Family, string Table, long Handle), string> _rules = [];

    /// <param name="listing">The output of <c>nft --handle --stateless list ruleset</c>.</param>
    public RuleTexts(string listing)
    {
        var (family, table) = ("", "");
        foreach (var line in listing.Split('\n'))
        {
            if (line.Split(' ') is ["table", var kind, var name, ..])
                (family, table) = (kind, name);
            else if (Rule().Match(line) is { Success: true, Groups: var parts })
                _rules[(family, table, long.Parse(parts[2].Value, CultureInfo.InvariantCulture))] = parts[1].Value;
        }
    }

    public static RuleTexts Read(NetworkNamespace netns) => new(Tool.Nft.IsInstalled
        ? netns.Run(() => Launcher.Run(Tool.Nft, ["--handle", "--stateless", "--terse", "list", "ruleset"])).Output
        : "");

    public string? Find(string family, string table, long handle) => _rules.GetValueOrDefault((family, table, handle));

    [GeneratedRegex(@"^\t\t(.+) # handle (\d{1,18})$")]
    private static partial Regex Rule();
}
