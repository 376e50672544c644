using System.CommandLine;
using System.Text.Json;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary><c>--quiet</c> and <c>--format</c> of commands that list, as Docker has them.</summary>
internal sealed class ListOptions(Shell shell, params string[] headers)
{
    private readonly Option<bool> _quiet = new("--quiet", "-q") { Description = "Print only the IDs." };
    private readonly Option<string?> _format = Inputs.Text("--format",
        "Output format: table, json, or a template such as '{{.ID}} {{.Name}}'. Default: table.", "TEXT");

    public void AddTo(Command command)
    {
        command.Options.Add(_quiet);
        command.Options.Add(_format);
        command.Validators.Add(result =>
        {
            if (result.GetValue(shell.Json) && result.GetValue(_format) is not null)
                result.AddError(Inputs.Complaint(
                    "--json and --format cannot be used together", "use only one of them; --format json prints one JSON object per line"));
        });
    }

    public bool WantsIds(ParseResult parsed) => parsed.GetValue(_quiet);

    /// <summary>Something else than the table: nothing is printed beside it.</summary>
    public bool IsForScripts(ParseResult parsed) => WantsIds(parsed) || parsed.GetValue(_format) is not null;

    public Listing List() => new(new Table(headers));

    /// <exception cref="CommandFailure">The format is not understood.</exception>
    public void Write(ParseResult parsed, Listing list)
    {
        var table = list.Table;
        var output = parsed.InvocationConfiguration.Output;
        var format = parsed.GetValue(_format);
        if (WantsIds(parsed))
        {
            foreach (var id in list.Ids)
                output.WriteLine(id);
            return;
        }
        if (format is null or "" or "table")
        {
            table.Write(output);
            return;
        }
        const string prefix = "table ";
        string[] fields = ["ID", .. headers.Skip(1).Select(Template.FieldName)];
        var isTable = format.StartsWith(prefix, StringComparison.Ordinal);
        var template = Template.Parse(format == "json" ? "{{json .}}" : isTable ? format[prefix.Length..] : format, fields);
        if (isTable)
        {
            var columns = template.Fields.Select(
                field => Array.FindIndex(fields, known => known.Equals(field, StringComparison.OrdinalIgnoreCase))).ToList();
            var chosen = new Table([.. columns.Select(column => headers[column])]);
            foreach (var row in table.Rows)
                chosen.Add([.. columns.Select(column => row[column])]);
            chosen.Write(output);
            return;
        }
        foreach (var row in table.Rows)
            output.WriteLine(
                template.Render(JsonSerializer.SerializeToElement(fields.Zip(row).ToDictionary(pair => pair.First, pair => pair.Second),
                    CliJson.Default.DictionaryStringString)));
    }
}

/// <summary>A table whose first column has the beginnings of ids.</summary>
internal sealed class Listing(Table table)
{
    private readonly List<string> _ids = [];

    public Table Table { get; } = table;

    public IReadOnlyList<string> Ids => _ids;

    public void Add(string id, params string[] others)
    {
        _ids.Add(id);
        Table.Add([Text.ShortId(id), .. others]);
    }
}
