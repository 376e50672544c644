using System.Text.RegularExpressions;

namespace OverlayNet.UnitTests.Promises;

/// <summary>
/// Which folder of a project needs which, read from its sources: by 'using' lines, and by the names of types that a folder sees without one
/// (of its own namespace and those around it, or written out). Names are judged by how they stand in the text, not by a compiler.
/// </summary>
internal sealed partial class FolderNeeds
{
    private static readonly string[] BeforeTypes =
        ["new", "is", "as", "not", "or", "and", "return", "case", "in", "typeof", "ref", "out", "await", "throw", "when", "static",
            "readonly", "public", "internal", "private", "protected", "override", "required", "else"];

    private readonly Dictionary<string, Dictionary<string, string>> _needs = [];

    /// <param name="project">The project's directory. Projects inside it are left out.</param>
    public FolderNeeds(string project)
    {
        var sources = Files(project).Select(file => Source.Read(project, file)).ToList();
        var types = sources.SelectMany(
            source => TypeDeclaration().Matches(source.Code).Select(type => (Name: type.Groups[1].Value, source.Namespace, source.Folder)))
            .Distinct().ToLookup(type => type.Name);
        var folders = sources.Select(source => (source.Namespace, source.Folder)).Distinct().ToLookup(source => source.Namespace,
            source => source.Folder);
        foreach (var source in sources)
        {
            // A namespace of several folders says nothing about which of them is meant; the types do.
            foreach (var used in source.Usings.Where(used => folders[used].Count() == 1))
                Add(source, folders[used].Single(), $"using {used}");
            foreach (Match name in DottedName().Matches(source.Code))
            {
                foreach (var (type, _, folder) in Meant(source, name, types))
                    Add(source, folder, type);
            }
        }
    }

    /// <summary>The shortest way from a folder back to itself, in words; null: there is none.</summary>
    public string? Circle() =>
        _needs.Keys.Select(Circle).OfType<List<string>>().OrderBy(circle => circle.Count).FirstOrDefault() is { } shortest
            ? string.Join("; ", shortest)
            : null;

    private List<string>? Circle(string start)
    {
        var ways = new Queue<(string Folder, List<string> Way)>([(start, [])]);
        var seen = new HashSet<string>();
        while (ways.TryDequeue(out var at))
        {
            foreach (var (needed, evidence) in _needs.GetValueOrDefault(at.Folder) ?? [])
            {
                List<string> way = [.. at.Way, $"{at.Folder} needs {needed} ({evidence})"];
                if (needed == start)
                    return way;
                if (seen.Add(needed))
                    ways.Enqueue((needed, way));
            }
        }
        return null;
    }

    private void Add(Source source, string folder, string evidence)
    {
        if (folder == source.Folder)
            return;
        if (!_needs.TryGetValue(source.Folder, out var needs))
            _needs[source.Folder] = needs = [];
        needs.TryAdd(folder, $"{source.Name}: {evidence}");
    }

    private static IEnumerable<string> Files(string directory) => Directory.GetFiles(directory, "*.cs")
        .Concat(Directory.GetDirectories(directory).Where(
            inner => Path.GetFileName(inner) is not ("bin" or "obj") && Directory.GetFiles(inner, "*.csproj").Length == 0)
            .SelectMany(Files));

    /// <summary>The types of the project that a name such as <c>Snapshot.Empty</c> or <c>Registry.Snapshot</c> stands for.</summary>
    private static IEnumerable<(string Name, string Namespace, string Folder)> Meant(Source source, Match name,
        ILookup<string, (string Name, string Namespace, string Folder)> types)
    {
        var parts = name.Value.Split('.');
        for (var i = 0; i < parts.Length; i++)
        {
            var around = string.Join('.', parts[..i]);
            var meant = types[parts[i]].Where(
                type => i == 0
                    ? source.Sees(type.Namespace)
                    : type.Namespace == around || type.Namespace.EndsWith('.' + around, StringComparison.Ordinal)).ToList();
            if (meant.Count == 0)
                continue;
            return i == 0 && (meant.Any(type => type.Folder == source.Folder) || (parts.Length == 1 && IsOwnName(source.Code, name)))
                ? []
                : meant;
        }
        return [];
    }

    /// <summary>Whether the name is that of a method, a parameter, a property or a field, which may be called like a type.</summary>
    private static bool IsOwnName(string code, Match name)
    {
        var before = code[Math.Max(0, name.Index - 40)..name.Index].TrimEnd();
        var after = code[(name.Index + name.Length)..Math.Min(code.Length, name.Index + name.Length + 10)].TrimStart();
        var word = LastWord().Match(before).Value;
        var isDeclared = word.Length > 0 && !BeforeTypes.Contains(word)
            && after.Length > 0 && "=;,){(".Contains(after[0], StringComparison.Ordinal);
        var isCalled = after.StartsWith('(') && word != "new";
        var isSet = after.StartsWith('=') || (after.StartsWith(':') && before.EndsWith('('))
            || (after.StartsWith(':') && before.EndsWith(','));
        return isDeclared || isCalled || isSet;
    }

    /// <param name="Name">The file's.</param>
    /// <param name="Code">Without comments, and of texts only what is computed in them.</param>
    private sealed record Source(string Folder, string Name, string Namespace, IReadOnlySet<string> Usings, string Code)
    {
        public static Source Read(string project, string file)
        {
            var code = CodeOf(File.ReadAllText(file));
            return new Source(
                Path.GetRelativePath(project, Path.GetDirectoryName(file)!), Path.GetFileName(file), NamespaceLine()
                    .Match(code).Groups[1].Value,
                UsingLine().Matches(code).Select(line => line.Groups[1].Value).ToHashSet(), Lines().Replace(code, ""));
        }

        /// <summary>By a 'using' line, or from inside.</summary>
        public bool Sees(string other) =>
            Usings.Contains(other) || Namespace == other || Namespace.StartsWith(other + '.', StringComparison.Ordinal);

        private static string CodeOf(string text) => TextOrComment().Replace(text, found => string.Join(' ',
            ((string[])["\"\"",
                .. Computed().Matches(found.Groups[1].Value + found.Groups[2].Value).Select(part => CodeOf(part.Groups[1].Value))])));
    }

    [GeneratedRegex(@"^(?:public |internal |static |sealed |closed |abstract |partial |readonly |ref |unsafe |file )*(?:class|struct|record struct|record|interface|enum|delegate [\w<>\[\]?]+) (\w+)", RegexOptions.Multiline)]
    private static partial Regex TypeDeclaration();

    [GeneratedRegex(@"^namespace ([\w.]+)", RegexOptions.Multiline)]
    private static partial Regex NamespaceLine();

    [GeneratedRegex(@"^using ([\w.]+);", RegexOptions.Multiline)]
    private static partial Regex UsingLine();

    [GeneratedRegex(@"^(?:using|namespace) [^\n]*;", RegexOptions.Multiline)]
    private static partial Regex Lines();

    [GeneratedRegex(@"(?<![\w.@])[A-Za-z_]\w*(?:\.[A-Za-z_]\w*)*")]
    private static partial Regex DottedName();

    [GeneratedRegex(@"(?:\w+|[>?\]])$")]
    private static partial Regex LastWord();

    // In this order: comments, raw texts with and without computed parts, then the usual ones, and single characters.
    [GeneratedRegex(""""//[^\n]*|/\*.*?\*/|\$+"""(.*?)"""|""".*?"""|\$@?"((?:\\.|\{\{|\{(?:[^{}"]|"(?:\\.|[^"\\])*")*\}|[^"\\{])*)"|@"[^"]*"|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])+'"""", RegexOptions.Singleline)]
    private static partial Regex TextOrComment();

    [GeneratedRegex("""\{((?:[^{}"]|"(?:\\.|[^"\\])*")*)\}""")]
    private static partial Regex Computed();
}
