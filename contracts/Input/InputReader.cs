using OverlayNet.Kernel;

namespace OverlayNet.Contracts.Input;

/// <summary>The files of one command. It reads each once, under any of its names, and keeps track of which includes which.</summary>
/// <param name="size">For all files together; null: <see cref="InputLimit.Bytes"/>.</param>
public sealed class InputReader(InputLimit? size = null)
{
    private readonly Dictionary<string, string> _byIdentity = [], _byName = [], _identities = [];
    private readonly List<(string Identity, Place From)> _open = [];
    private readonly HashSet<string> _included = [], _parsed = [];

    public InputBudget Budget { get; } = new();

    /// <summary>A file may end in NUL bytes, as after a crash.</summary>
    public bool AcceptsNulPadding { get; init; }

    /// <inheritdoc cref="TextFile.Read"/>
    public string Read(string path)
    {
        var (identity, name) = (IdentityOf(path), TextFile.NameOf(path));
        if (!_byIdentity.TryGetValue(identity, out var text))
        {
            Budget.Spend(InputLimit.Files, new Place(name, 1, 1));
            text = TextFile.Read(path, size ?? InputLimit.Bytes, Budget);
            text = AcceptsNulPadding ? text.TrimEnd('\0') : text;
            if (text.IndexOf('\0') is >= 0 and var zero)
                throw new InputException(new Place(name, text.AsSpan(0, zero).Count('\n') + 1, 1),
                    "this line has a NUL byte, so the file is binary, damaged or in two encodings",
                    "check that this is the right file, and save it as UTF-8");
            _byIdentity[identity] = text;
        }
        return _byName[path] = _byName[name] = text;
    }

    /// <summary>Reads a file that another one names. A pipe or terminal there would make the command wait for ever.</summary>
    /// <param name="referrer">Null: the command line names it.</param>
    /// <inheritdoc cref="TextFile.Read"/>
    public string Read(string path, Place? referrer) =>
        referrer is null || FileOps.IsRegular(path) || path == "/dev/null" || !File.Exists(path)
        || _byIdentity.ContainsKey(IdentityOf(path))
            ? Read(path)
            : throw new InputException(referrer, $"{path} is not a regular file", "name a file, or remove it from the included directory");

    /// <summary>Call it before parsing a file that has been read. Each time after the first counts as an expansion.</summary>
    /// <exception cref="InputException">The input expands past a limit.</exception>
    public void CountUse(string path, Place from)
    {
        if (!_parsed.Add(IdentityOf(path)) && _byName[path] is var text)
            Budget.Repeat(from, text.AsSpan().Count('\n'), text.Length);
    }

    /// <summary>Runs <paramref name="read"/> while a file counts as being included.</summary>
    /// <exception cref="InputException">The file includes itself, or there are too many includes.</exception>
    public void Include(string path, Place from, Action read)
    {
        var located = LocationOf(path);
        if (_open.FindIndex(open => open.Identity == located) is >= 0 and var first)
            throw new InputException(from,
                $"{path} includes itself{string.Concat(_open[(first + 1)..].Select(open => $", through {open.From}"))}",
                "remove one include of the cycle; if a pattern matches the file or a copy of it, narrow the pattern or move the copy");
        InputLimit.Depth.Check(from, _open.Count);
        if (!_included.Add(IdentityOf(path)))
            Budget.Spend(InputLimit.Files, from);
        _open.Add((located, from));
        read();
        _open.RemoveAt(_open.Count - 1);
    }

    /// <summary>What copying and pasting has left in the files, where it may explain these problems.</summary>
    /// <param name="areErrors">False: they are notes about single lines.</param>
    public IEnumerable<Problem> CausesOf(IEnumerable<Problem> problems, bool areErrors = true) =>
        from problem in problems
        group problem.Place.Line by problem.Place.File into lines
        where _byName.ContainsKey(lines.Key)
        from cause in PastedText.Find(lines.Key, _byName[lines.Key], [.. lines], areErrors)
        select cause;

    /// <summary>The same for paths to one file from one directory. A link elsewhere differs, as its relative includes do.</summary>
    public string LocationOf(string path) =>
        $"{IdentityOf(path)} {IdentityOf(Path.GetDirectoryName(path) is [_, ..] directory ? directory : ".")}";

    private string IdentityOf(string path) => path == TextFile.StandardInput ? path
        : _identities.GetValueOrDefault(path) ?? (_identities[path] = FileOps.Identity(path) ?? path);
}
