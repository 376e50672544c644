using System.Globalization;
using System.Text.RegularExpressions;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Kernel;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>Finds the names that a service's health check, command and environment use as hosts.</summary>
internal sealed partial class ComposeHostUse(ComposeProject project, InputReader input)
{
    private const string AfterHostOption = """
        (?<= (?: \s-[hb]\s+                                                          # -h db
               | (?:host|addr|bind|listen|server|endpoint|url|uri) [\w.-]{0,40} =    # DB_HOST=db, bind=db
               | \s- [\w.-]{0,40} (?:host|addr|bind|listen|server) [\w.-]{0,40} \s+  # --host db
             ) ["']? )
        """;

    // Not user:password@
    private const string Name = @"(?<host> (?>[\w.-]+) ) (?! (?::[^\s/@,]{0,255})? @ )";
    private const RegexOptions Options = RegexOptions.IgnorePatternWhitespace | RegexOptions.IgnoreCase | RegexOptions.CultureInvariant;

    // Services share files and, through anchors, texts.
    private readonly Dictionary<string, (string Name, string Text)[]> _envFiles = [];
    private readonly Dictionary<string, List<string>> _hosts = [];
    private readonly HashSet<string> _mainFiles = [.. project.Files];

    /// <param name="guests">The services that share its network namespace, and therefore its /etc/hosts.</param>
    public SourceHostUse Read(MapNode service, IEnumerable<MapNode> guests)
    {
        var mapped = (service.Map("extra_hosts")?.Entries ?? []).Select(entry => entry.Key).Append(service.Text("hostname") ?? "");
        var lists = guests.Prepend(service).SelectMany(Texts).Select(text => Hosts(service.Place, text)).ToList();
        var names = lists.SelectMany(hosts => hosts).Except(mapped, StringComparer.OrdinalIgnoreCase).ToList();
        var check = service.Map("healthcheck") is { } settings && Booleans.Parse(settings.Text("disable") ?? "") != true
            && settings.Text("test") != "NONE" ? settings.Text("test") ?? "" : null;
        // Replicas need different host names, and Docker refuses one for a container that shares the host's.
        var isSingle = (service.Text("scale") ?? service.Map("deploy")?.Text("replicas")) is null or "0" or "1";
        return new SourceHostUse(names, CanSetHostName: isSingle && service["hostname"] is null && service.Text("uts") != "host")
        {
            CheckedNames = check is null ? null : [.. Hosts(service.Place, check).Intersect(names, StringComparer.OrdinalIgnoreCase)],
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

    private List<string> Hosts(Place place, string text)
    {
        if (!_hosts.TryGetValue(text, out var hosts))
            _hosts[text] = hosts = [.. Search(text).Take(InputLimit.ExpandedValues.Max + 1)];
        input.Budget.Repeat(place, hosts.Count);
        return hosts;
    }

    private static IEnumerable<string> Search(string text) => Host().Matches(text)
        .Concat(text.Contains(',') ? HostList().Matches(text) : []).SelectMany(match => match.Groups["host"].Captures)
        .DistinctBy(host => host.Index).OrderBy(host => host.Index).Select(host => host.Value)
        .Concat(from range in HostRange().Matches(text)
                let first = int.Parse(range.Groups["first"].Value, CultureInfo.InvariantCulture)
                let last = int.Parse(range.Groups["last"].Value, CultureInfo.InvariantCulture)
                from number in Enumerable.Range(first, Math.Max(0, last - first + 1))
                select range.Groups["stem"].Value + Text.Number(number));

    private IEnumerable<string> Texts(MapNode service)
    {
        var environment = new Dictionary<string, string>();
        foreach (var (name, value) in service.List("env_file").SelectMany(EnvFile))
            environment[name] = value;
        foreach (var entry in service.Map("environment")?.Entries ?? [])
            environment[entry.Key] = $"{entry.Key}={(entry.Value as TextNode)?.Text}";
        return environment.Values
            .Append($"{service.Text("entrypoint")} {service.Text("command")}").Append(service.Map("healthcheck")?.Text("test") ?? "");
    }

    /// <summary>These files hold secrets and may exist only where the containers run, so the import does without unreadable ones.</summary>
    private (string Name, string Text)[] EnvFile(FileNode entry)
    {
        var name = (entry as MapNode)?.Text("path") ?? (entry as TextNode)?.Text ?? "";
        // Paths in included and extended files start from those files.
        var directory = _mainFiles.Contains(entry.Place.File) ? project.ProjectDirectory : Path.GetDirectoryName(entry.Place.File)!;
        var path = Path.Combine(directory, name);
        if (!File.Exists(path) || !FileOps.IsRegular(path))
            return [];
        if (!_envFiles.TryGetValue(path = Path.GetFullPath(path), out var variables))
            _envFiles[path] = variables = ReadEnvFile(path);
        input.Budget.Repeat(entry.Place, variables.Length, variables.Sum(variable => variable.Text.Length));
        return variables;
    }

    private (string Name, string Text)[] ReadEnvFile(string path)
    {
        try
        {
            return [.. DotEnv.Read([path], "", new Dictionary<string, string>(), input, [])
                .OrderBy(variable => variable.Key, StringComparer.Ordinal).Select(one => (one.Key, $"{one.Key}={one.Value}"))];
        }
        catch (InputException e) when (!e.IsLimit)
        {
            return [];
        }
    }

    // MinIO's list of members: http://minio{1...4}/data
    [GeneratedRegex(@"://(?<stem>[\w-]{1,63})\{(?<first>[0-9]{1,2})\.\.\.(?<last>[0-9]{1,2})\}", RegexOptions.CultureInvariant)]
    private static partial Regex HostRange();

    // A bare word is not enough: in a service named postgres, that is also the program, the user and the database.
    [GeneratedRegex($$"""
        (?: (?<![\w.-]) (?=\w)
            (?: (?= (?>[\w.-]+) :[\d$] )                                                     # db:5432
              | (?<= :// | @ | /dev/(?:tcp|udp)/ | \b(?:tcp|udp)[46]?: )                     # http://db, user@db
              | {{AfterHostOption}}
              | (?<= \b(?:curl|wget|nc|ncat|netcat|ping|telnet|getent) (?:\s[^;&|]{0,200})? \s["']? ) )
          | (?<= \s-h ) )                                                                    # -hdb
        {{Name}}
        """, Options)]
    private static partial Regex Host();

    // The hosts after the first in HOSTS=a,b,c
    [GeneratedRegex($@"(?=[\w.:-]) {AfterHostOption} (?> [\w.:-]+ , (?= (?: (?=\w) {Name} )? ) )+", Options)]
    private static partial Regex HostList();
}
