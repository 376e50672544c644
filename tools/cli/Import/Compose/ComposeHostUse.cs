using System.Globalization;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Finds the names that a service's health check, command and environment use as hosts.</summary>
internal static partial class ComposeHostUse
{
    /// <param name="guests">The services that share its network namespace, and therefore its /etc/hosts.</param>
    public static SourceHostUse Read(MapNode service, IEnumerable<MapNode> guests, ComposeProject project)
    {
        var mapped = (service.Map("extra_hosts")?.Entries ?? []).Select(entry => entry.Key).Append(service.Text("hostname") ?? "");
        var lists = guests.Prepend(service).SelectMany(settings => Texts(settings, project)).Select(text => Hosts(text).ToList()).ToList();
        var names = lists.SelectMany(hosts => hosts).Except(mapped, StringComparer.OrdinalIgnoreCase).ToList();
        var check = service.Map("healthcheck") is { } settings && Booleans.Parse(settings.Text("disable") ?? "") != true
            && settings.Text("test") != "NONE" ? settings.Text("test") ?? "" : null;
        // Replicas need different host names, and Docker refuses one for a container that shares the host's.
        var isSingle = (service.Text("scale") ?? service.Map("deploy")?.Text("replicas")) is null or "0" or "1";
        return new SourceHostUse(names, CanSetHostName: isSingle && service["hostname"] is null && service.Text("uts") != "host")
        {
            CheckedNames = check is null ? null : [.. Hosts(check).Intersect(names, StringComparer.OrdinalIgnoreCase)],
            JobNames = IsJob(service) ? names.FindAll(name => !AwaitsHealth(service, name)) : [],
            Lists = lists.FindAll(hosts => hosts.Count > 1),
            Image = service.Text("image"),
        };
    }

    /// <summary>A server that waits for another one usually has a restart policy, a port or a check.</summary>
    private static bool IsJob(MapNode service) => service.Text("restart") is not ("always" or "unless-stopped")
        && (service["command"] ?? service["entrypoint"]) is not null && (service["ports"] ?? service["healthcheck"]) is null;

    private static bool AwaitsHealth(MapNode service, string other) =>
        service.Map("depends_on")?.Map(other)?.Text("condition") == "service_healthy";

    private static IEnumerable<string> Hosts(string text) => Host().Matches(text).Select(match => match.Groups["host"].Value)
        .Concat(from range in HostRange().Matches(text)
                let first = int.Parse(range.Groups["first"].Value, CultureInfo.InvariantCulture)
                let last = int.Parse(range.Groups["last"].Value, CultureInfo.InvariantCulture)
                from number in Enumerable.Range(first, Math.Max(0, last - first + 1))
                select range.Groups["stem"].Value + Text.Number(number));

    private static IEnumerable<string> Texts(MapNode service, ComposeProject project)
    {
        var environment = new Dictionary<string, string>();
        foreach (var (name, value) in service.List("env_file").SelectMany(entry => EnvFile(entry, project)))
            environment[name] = value;
        foreach (var entry in service.Map("environment")?.Entries ?? [])
            environment[entry.Key] = (entry.Value as TextNode)?.Text ?? "";
        return environment.Select(variable => $"{variable.Key}={variable.Value}")
            .Append($"{service.Text("entrypoint")} {service.Text("command")}").Append(service.Map("healthcheck")?.Text("test") ?? "");
    }

    /// <summary>These files hold secrets and may exist only where the containers run, so the import does without unreadable ones.</summary>
    private static Dictionary<string, string> EnvFile(FileNode entry, ComposeProject project)
    {
        var name = (entry as MapNode)?.Text("path") ?? (entry as TextNode)?.Text ?? "";
        // Paths in included and extended files start from those files.
        var directory = project.Files.Contains(entry.Place.File) ? project.ProjectDirectory : Path.GetDirectoryName(entry.Place.File)!;
        var path = Path.Combine(directory, name);
        try
        {
            // A device or pipe has no length, and reading it could block.
            return File.Exists(path) && new FileInfo(path).Length > 0
                ? DotEnv.Read([path], directory, new Dictionary<string, string>(), [])
                : [];
        }
        catch (CommandFailure)
        {
            return [];
        }
    }

    // MinIO's list of members: http://minio{1...4}/data
    [GeneratedRegex(@"://(?<stem>[\w-]{1,63})\{(?<first>[0-9]{1,2})\.\.\.(?<last>[0-9]{1,2})\}", RegexOptions.CultureInvariant)]
    private static partial Regex HostRange();

    // A bare word is not enough: in a service named postgres, that is also the program, the user and the database.
    [GeneratedRegex("""
        (?: (?<![\w.-]) (?=\w)
            (?: (?= (?>[\w.-]+) :[\d$] )                                                     # db:5432
              | (?<= :// | @ | /dev/(?:tcp|udp)/ | \b(?:tcp|udp)[46]?: )                     # http://db, user@db
              | (?<= (?: \s-[hb]\s+                                                          # -h db
                       | (?:host|addr|bind|listen|server|endpoint|url|uri) [\w.-]{0,40} =    # DB_HOST=db, bind=db
                       | \s- [\w.-]{0,40} (?:host|addr|bind|listen|server) [\w.-]{0,40} \s+  # --host db
                     ) ["']? (?:[\w.:-]+,)* )
              | (?<= \b(?:curl|wget|nc|ncat|netcat|ping|telnet|getent) (?:\s[^;&|]{0,200})? \s["']? ) )
          | (?<= \s-h ) )                                                                    # -hdb
        (?<host> (?>[\w.-]+) ) (?! (?::[^\s/@,]*)? @ )                                       # not user:password@
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex Host();
}
