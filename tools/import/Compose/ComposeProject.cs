using System.Collections.Immutable;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Import.Compose;

/// <summary>What selects a project on Compose's command line.</summary>
/// <param name="Files">Files or directories; none: Compose's default.</param>
internal sealed record ComposeOptions(IReadOnlyList<string> Files, IReadOnlyDictionary<string, string> Environment)
{
    public string? Name { get; init; }
    public string? Directory { get; init; }
    public IReadOnlyList<string> Profiles { get; init; } = [];
    public IReadOnlyList<string> EnvFiles { get; init; } = [];
}

/// <summary>A project as Compose selects it: its files merged into one document, its name and its active profiles.</summary>
/// <param name="Files">Without generated override files.</param>
internal sealed record ComposeProject(string Name, IReadOnlyList<string> Profiles, MapNode Document, IReadOnlyList<string> Files)
{
    private const string NameVariable = "COMPOSE_PROJECT_NAME";

    // In Compose's order of preference.
    private static readonly string[] MainNames = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"],
        OverrideNames = ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

    public required string ProjectDirectory { get; init; }

    private bool HasFileVariable { get; init; }

    /// <returns>Null: see the problems.</returns>
    public static ComposeProject? Load(ComposeOptions options, Imported notes, List<Problem> problems)
    {
        var envFiles = options.EnvFiles.Count > 0 ? options.EnvFiles : Split(options.Environment, "COMPOSE_ENV_FILES", ",");
        var variables = options.Environment;
        var paths = options.Files;
        // The variables may name the files, and the files determine the project directory, which has variables of its own.
        if (envFiles.Count > 0 || paths.Count == 0)
            variables = DotEnv.Read(envFiles, options.Directory ?? ".", variables, notes.Input, problems);
        var listed = Split(variables, "COMPOSE_FILE",
            variables.GetValueOrDefault("COMPOSE_PATH_SEPARATOR") is { Length: > 0 } by ? by : ":");
        paths = paths.Count > 0 ? paths : listed.Count > 0 ? listed : [NearestProject(options.Directory ?? ".")];
        paths = [.. paths.SelectMany(FilesOf)];
        var directory = Path.TrimEndingDirectorySeparator(
            Path.GetFullPath(options.Directory ?? Path.GetDirectoryName(Path.GetFullPath(paths[0]))!));
        if (envFiles.Count == 0 && problems.Count == 0)
            variables = DotEnv.Read([], directory, variables, notes.Input, problems);

        var reader = new ComposeFiles(notes, problems);
        var parsed = paths.Select(path => (Path: path, Documents: reader.Parse(path, null))).Where(file => file.Documents.Count > 0)
            .ToList();
        var documents = parsed.SelectMany(file => file.Documents).ToList();
        if (problems.Count > 0 || documents.Count == 0)
            return null;
        var name = NameOf(options, variables, directory,
            documents.Select(document => document["name"]).OfType<TextNode>().LastOrDefault(), notes, problems);
        var document = reader.Merge(documents, directory, variables.ToImmutableDictionary().SetItem(NameVariable, name));
        var profiles = options.Profiles.Count > 0 ? options.Profiles : Split(variables, "COMPOSE_PROFILES", ",");
        return problems.Count > 0
            ? null
            : new ComposeProject(name, profiles, document, [.. parsed.Select(file => file.Path)])
            {
                ProjectDirectory = directory,
                HasFileVariable = listed.Count > 0,
            };
    }

    /// <summary>Says how to give the override file to Compose, unless a plain <c>docker compose up</c> reads the right files.</summary>
    public void CheckOverride(string path, Imported notes, List<Problem> problems)
    {
        var (full, place) = (Path.GetFullPath(path), new Place(path, 1, 1));
        var directory = Path.GetDirectoryName(full)!;
        var overrides = OverrideNames.Select(name => Path.Combine(directory, name)).Where(file => file == full || File.Exists(file))
            .ToList();
        if (overrides is [var first, var hidden, ..] && first == full && !File.Exists(full))
            problems.Add(new Problem(place, $"Compose would read this file instead of {Path.GetFileName(hidden)}",
                "choose another name for --override, such as compose.overlaynet.yaml"));
        else if (HasFileVariable || overrides.FirstOrDefault() != full
            || !Files.Select(Path.GetFullPath).SequenceEqual([First(directory, MainNames)]))
            notes.Note(place, "a plain 'docker compose up' does not read the imported files together with this one",
                $"run 'docker compose -f {string.Join(" -f ", Files.Append(path))} up -d'");
    }

    private static string NameOf(ComposeOptions options, IReadOnlyDictionary<string, string> variables, string directory, TextNode? inFile,
        Imported notes, List<Problem> problems)
    {
        const string remedy = "use lower-case letters, digits, hyphens and underscores, beginning with a letter or digit";
        var (source, given) = options.Name is { Length: > 0 }
            ? ("--project-name", options.Name)
            : (NameVariable, variables.GetValueOrDefault(NameVariable));
        if (given is { Length: > 0 })
            return Normalize(given) == given
                ? given
                : throw new CommandFailure(ExitCodes.BadInput, $"{source} '{given}' is not a valid project name", remedy);
        var name = inFile is null ? "" : Normalize(new ComposeVariables(variables, notes, problems).In(inFile.Place, inFile.Text));
        name = name.Length > 0 ? name : Normalize(Path.GetFileName(directory));
        return name.Length > 0
            ? name
            : throw new CommandFailure(ExitCodes.BadInput, $"the directory {directory} gives no project name", $"add -p NAME; {remedy}");
    }

    private static string Normalize(string name) =>
        string.Concat(name.ToLowerInvariant().Where(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_')).TrimStart('-', '_');

    private static IReadOnlyList<string> Split(IReadOnlyDictionary<string, string> variables, string name, string separator) =>
        variables.GetValueOrDefault(name, "").Split(separator, StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    /// <summary>Compose also looks in the parent directories.</summary>
    private static string NearestProject(string start)
    {
        for (var at = new DirectoryInfo(start); at is not null; at = at.Parent)
        {
            if (First(at.FullName, MainNames) is not null)
                return Path.GetRelativePath(".", at.FullName);
        }
        return start;
    }

    private static IEnumerable<string> FilesOf(string path)
    {
        if (path.Length == 0)
            throw new CommandFailure(ExitCodes.BadInput, "a file name is empty", "give the path of a Compose file");
        if (!Directory.Exists(path))
            return [path];
        var main = First(path, MainNames) ?? throw new CommandFailure(ExitCodes.BadInput,
            $"there is no compose file in {Path.GetFullPath(path)}", "give the path of a Compose file: overlaynet import compose FILE");
        return First(path, OverrideNames) is { } second ? [main, second] : [main];
    }

    private static string? First(string directory, string[] names) =>
        names.Select(name => Path.Combine(directory, name)).FirstOrDefault(File.Exists);
}
