using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import;

/// <summary>Docker's health check, a program inside the container, as one that nodes make from outside.</summary>
internal static partial class ContainerCheck
{
    public static List<Setting?> Of(MapNode? check, Imported into)
    {
        var test = check?["test"];
        if (check is null || test is null || into.IsTrue(check["disable"]))
            return [];
        var words = test is ListNode list ? list.Items.OfType<TextNode>().Select(item => item.Text).ToList() : [((TextNode)test).Text];
        var command = string.Join(' ', words is ["CMD" or "CMD-SHELL", ..] ? words.Skip(1) : words);
        if (command == "NONE")
            return [];
        if (Kind(command) is not { } kind)
        {
            into.Note(test.Place, $"health check '{command}' is not imported because it runs inside the container",
                "add a network check, such as 'health: tcp' or 'health: http:8080/ready'");
            return [];
        }
        return
        [
            new("health", kind),
            // Docker's are for a program that starts each time.
            Imported.One("health-interval", Duration(check["interval"], into)),
            Imported.One("health-timeout", Duration(check["timeout"], into)),
            Imported.One("health-failures", check.Text("retries")),
        ];
    }

    private static string? Kind(string command)
    {
        if (Url().Match(command) is { Success: true } url)
            return $"{url.Groups[1].Value}:{(url.Groups[2].Success ? url.Groups[2].Value : url.Groups[1].Value == "https" ? "443" : "80")}{(url.Groups[3].Success ? url.Groups[3].Value : "/")}";
        if (Netcat().Match(command) is { Success: true } netcat)
            return $"tcp:{netcat.Groups[1].Value}";
        return command.Split(' ')[0].Split('/')[^1] switch
        {
            "pg_isready" => "tcp:5432",
            "mysqladmin" or "mariadb-admin" or "healthcheck.sh" => "tcp:3306",
            "redis-cli" or "valkey-cli" => "tcp:6379",
            "mongosh" or "mongo" => "tcp:27017",
            _ => null
        };
    }

    /// <returns>Null: absent, or 0, which selects Docker's default.</returns>
    private static string? Duration(FileNode? value, Imported into)
    {
        if (value is not TextNode { IsNothing: false, Text: not "0" and var text })
            return null;
        if (Durations.Parse(text, null) is { Ticks: >= 0 } duration)
            return duration == TimeSpan.Zero ? null : Durations.FormatPortable(Durations.Milliseconds(duration));
        into.Note(value.Place, $"'{text}' is not a duration, so this setting is not imported",
            "write it with a unit, such as 30s or 1m30s");
        return null;
    }

    [GeneratedRegex(@"(https?)://(?:localhost|127\.0\.0\.1|\[::1\]|0\.0\.0\.0)(?::(\d+))?(/[^\s""'|&;]*)?")]
    private static partial Regex Url();

    [GeneratedRegex(@"\bnc\b.*\s(?:localhost|127\.0\.0\.1|0\.0\.0\.0)\s+(\d+)")]
    private static partial Regex Netcat();
}
