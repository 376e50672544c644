using System.Collections;
using System.CommandLine;
using OverlayNet.Tools.Import.Compose;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary>The options that select a project, as Docker Compose has them.</summary>
internal sealed class ComposeFlags
{
    private readonly Option<string?> _name = new("--project-name", "-p")
    {
        Description = "Compose project name. Default: COMPOSE_PROJECT_NAME, the file's 'name:' or the project directory's name.",
        HelpName = "NAME",
    };

    private readonly Option<string?> _directory =
        Inputs.Text("--project-directory", "Compose project directory. Default: the directory of the first file.", "DIR");

    private readonly Option<string[]> _profiles =
        Inputs.Texts("--profile", "Also use the services of this Compose profile. Default: COMPOSE_PROFILES.", "NAME");

    private readonly Option<string[]> _envFiles =
        Inputs.Texts("--env-file", "File with variables for the Compose files. Default: the project's .env file.", "FILE");

    public IEnumerable<Option> All => [_name, _directory, _profiles, _envFiles];

    public static Dictionary<string, string> Variables() => Environment.GetEnvironmentVariables().Cast<DictionaryEntry>()
        .ToDictionary(entry => (string)entry.Key, entry => (string?)entry.Value ?? "");

    public ComposeOptions Read(ParseResult parsed, IReadOnlyList<string> files) => new(files, Variables())
    {
        Name = parsed.GetValue(_name),
        Directory = parsed.GetValue(_directory),
        Profiles = parsed.GetValue(_profiles)!,
        EnvFiles = parsed.GetValue(_envFiles)!,
    };
}
