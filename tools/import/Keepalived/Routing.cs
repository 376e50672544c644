using System.Net;
using OverlayNet.Kernel;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>
/// An instance's <c>virtual_routes</c> and <c>virtual_rules</c>. Each is carried over whole or not at all: a rule that lost one of its
/// conditions would catch other traffic.
/// </summary>
internal static class Routing
{
    private static readonly string[] RouteSettings = ["via", "interface", "source", "table", "metric"];

    public static IEnumerable<string> Routes(Statement instance, Imported into) =>
        Carried(instance.In("virtual_routes"), "route", Route, into);

    /// <summary>The interfaces that converted routes name.</summary>
    public static IEnumerable<string> Interfaces(IEnumerable<string> routes) => routes.SelectMany(route => route.Split(','))
        .Select(setting => setting.Split('=', 2) is ["interface", var name] ? name : null).OfType<string>();

    public static IEnumerable<string> Rules(Statement instance, HostFile host, Imported into) =>
        Carried(instance.In("virtual_rules"), "rule", line => Rule(line, host), into);

    private static IEnumerable<string> Carried(IEnumerable<Statement> lines, string kind, Func<Statement, string?> convert, Imported into)
    {
        foreach (var line in lines)
        {
            if (convert(line) is { } text)
                yield return text;
            else
                into.Note(line.Place, $"the {kind} '{string.Join(' ', line.Words)}' uses syntax that a floating VIP does not support",
                    $"add the {kind} with 'ip {kind} add' in a script, and list the script in the floating VIP's 'notify-scripts'");
        }
    }

    private static string? Route(Statement line)
    {
        var settings = Settings(line, word => word switch
        {
            "to" or "via" or "table" or "metric" or "scope" => word,
            "gw" => "via",
            "dev" or "oif" => "interface",
            "src" => "source",
            "priority" or "preference" => "metric",
            _ => null,
        });
        // Ours get the scope that 'ip route' would give them.
        if (settings?.GetValueOrDefault("scope") is { } scope && scope != (settings.ContainsKey("via") ? "global" : "link"))
            return null;
        var to = settings?.GetValueOrDefault("to") switch
        {
            "default" when !line.Words.Any(word => word.Contains(':', StringComparison.Ordinal)) => "0.0.0.0/0",
            "default" or "default6" => "::/0",
            var other => Prefix(other),
        };
        return to is null ? null : to + Written(settings!, RouteSettings);
    }

    private static string? Rule(Statement line, HostFile host)
    {
        var settings = Settings(line, word => word switch
        {
            "from" or "to" or "table" or "priority" => word,
            "lookup" => "table",
            "preference" => "priority",
            _ => null,
        });
        if (settings?.ContainsKey("priority") == false)
            settings["priority"] = Text.Number(host.NextRulePriority(line.Words.Any(word => word.Contains(':', StringComparison.Ordinal))));
        return settings?.Keys.Intersect(["from", "to"]).ToList() is [var side] && settings.ContainsKey("table")
            && Prefix(settings[side]) is { } prefix
            ? $"{side}:{prefix}{Written(settings, ["table", "priority"])}"
            : null;
    }

    /// <summary>A line's values by our names for them. A word that stands alone is the destination.</summary>
    /// <returns>Null: something in it is unknown, doubled, or a name where we need a number.</returns>
    private static Dictionary<string, string>? Settings(Statement line, Func<string, string?> nameOf)
    {
        var settings = new Dictionary<string, string>();
        var words = new Queue<string>(line.Words.Where(word => word != "unicast"));
        while (words.TryDequeue(out var value))
        {
            var name = nameOf(value);
            if ((name is not null && !words.TryDequeue(out value)) || !settings.TryAdd(name ?? "to", value)
                || (name is "table" or "metric" or "priority" && !uint.TryParse(value, out _)))
                return null;
        }
        return settings;
    }

    private static string? Prefix(string? text) => IPNetwork.TryParse(text, out var prefix) ? $"{prefix}"
        : IPAddress.TryParse(text, out var address) ? $"{NetworkPrefix.Only(address)}"
        : null;

    private static string Written(Dictionary<string, string> settings, string[] names) =>
        string.Concat(names.Where(settings.ContainsKey).Select(name => $",{name}={settings[name]}"));
}
