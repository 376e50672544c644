using System.CommandLine;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary><c>--filter</c>, <c>--quiet</c> and <c>--format</c> of commands that list, as Docker has them.</summary>
internal sealed class ListOptions
{
    private readonly Shell _shell;
    private readonly string[] _headers, _fields;
    private readonly ListFilter _filter;
    private readonly Option<bool> _quiet;
    private readonly Option<string?> _format = Inputs.Text("--format",
        "Output format: table, json, or a template such as '{{.ID}} {{.Name}}'. Default: table.", "TEXT");

    /// <param name="headers">The first column identifies an object: its ID or, if it shows none, its name.</param>
    public ListOptions(Shell shell, Command command, bool hasLabels, params string[] headers)
    {
        (_shell, _headers) = (shell, headers);
        _fields = [.. headers.Select(header => header.Split(' ')[^1] == "ID" ? "ID" : Template.FieldName(header))];
        _filter = new ListFilter(_fields, hasLabels);
        _quiet = new("--quiet", "-q") { Description = $"Print only the {(HasIds ? "IDs" : "names")}." };
        command.Aliases.Add("list");
        command.Options.Add(_filter.Option);
        command.Options.Add(_quiet);
        command.Options.Add(_format);
        command.Validators.Add(result =>
        {
            if (result.GetValue(shell.Json) && result.GetValue(_format) is not null)
                result.AddError(Inputs.Complaint(
                    "--json and --format cannot be used together", "use only one of them; --format json prints one JSON object per line"));
        });
    }

    /// <summary>If the daemon sends an object and not an array: its property with the rows, and theirs with the first column.</summary>
    public (string Array, string Key)? JsonRows { get; init; }

    private bool HasIds => _fields[0] == "ID";

    public bool IsFiltered(ParseResult parsed) => _filter.IsGiven(parsed);

    /// <summary>Something else than the table: nothing is printed beside it.</summary>
    public bool IsForScripts(ParseResult parsed) => parsed.GetValue(_quiet) || parsed.GetValue(_format) is not null;

    /// <summary>Prints the rows that pass the filter or, with <c>--json</c>, their objects as the daemon sent them.</summary>
    /// <param name="body">The daemon's answer.</param>
    /// <param name="rows">Not called for unfiltered JSON.</param>
    /// <exception cref="CommandFailure">The format is not understood.</exception>
    public async Task WriteAsync(ParseResult parsed, byte[] body, Func<Task<IEnumerable<ListRow>>> rows)
    {
        var output = parsed.InvocationConfiguration.Output;
        if (_shell.WantsJson(parsed) && !IsFiltered(parsed))
        {
            Shell.WriteJson(output, body);
            return;
        }
        var accepted = (await rows()).Where(row => _filter.Accepts(parsed, row.Cells, row.Labels)).Select(row => row.Cells).ToList();
        if (_shell.WantsJson(parsed))
            Shell.WriteJson(output, Select(body, [.. accepted.Select(cells => cells[0])]));
        else if (parsed.GetValue(_quiet))
            accepted.ForEach(cells => output.WriteLine(cells[0]));
        else
            Write(output, accepted, parsed.GetValue(_format));
    }

    /// <inheritdoc cref="WriteAsync(ParseResult, byte[], Func{Task{IEnumerable{ListRow}}})"/>
    public Task WriteAsync(ParseResult parsed, byte[] body, Func<IEnumerable<ListRow>> rows) =>
        WriteAsync(parsed, body, () => Task.FromResult(rows()));

    private byte[] Select(byte[] body, HashSet<string> keys)
    {
        var root = JsonNode.Parse(body)!;
        var (rows, key) = JsonRows is { } nested ? (root[nested.Array]!, nested.Key) : (root, HasIds ? "id" : "name");
        rows.AsArray().RemoveAll(row => !keys.Contains((string)row![key]!));
        return Encoding.UTF8.GetBytes(root.ToJsonString());
    }

    private void Write(TextWriter output, List<string[]> rows, string? format)
    {
        var table = new Table(_headers);
        rows.ForEach(cells => table.Add([HasIds ? Text.ShortId(cells[0]) : cells[0], .. cells[1..]]));
        if (format is null or "" or "table")
        {
            table.Write(output);
            return;
        }
        const string prefix = "table ";
        var isTable = format.StartsWith(prefix, StringComparison.Ordinal);
        var template = Template.Parse(format == "json" ? "{{json .}}" : isTable ? format[prefix.Length..] : format, _fields);
        if (isTable)
        {
            var columns = template.Fields.Select(
                field => Array.FindIndex(_fields, known => known.Equals(field, StringComparison.OrdinalIgnoreCase))).ToList();
            var chosen = new Table([.. columns.Select(column => _headers[column])]);
            foreach (var row in table.Rows)
                chosen.Add([.. columns.Select(column => row[column])]);
            chosen.Write(output);
            return;
        }
        foreach (var row in table.Rows)
            output.WriteLine(
                template.Render(JsonSerializer.SerializeToElement(_fields.Zip(row).ToDictionary(pair => pair.First, pair => pair.Second),
                    CliJson.Default.DictionaryStringString)));
    }
}

/// <summary>One object in a list.</summary>
/// <param name="Labels">Null: this kind of object has none.</param>
/// <param name="Cells">With the whole ID.</param>
internal sealed record ListRow(IReadOnlyDictionary<string, string>? Labels, params string[] Cells);
