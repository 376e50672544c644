using System.CommandLine;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Parsing;

/// <summary>What every command shares: the daemon's socket, the choice of JSON, and one way to run against the daemon.</summary>
internal sealed class Shell
{
    public const string DefaultSocket = "/run/overlaynet/overlaynet.sock";
    public const string SocketVariable = "OVERLAYNET_SOCKET";
    public const string PeerFlag = "--dc";

    public Shell()
    {
        Host = new HostOption(Socket);
        Socket.DefaultValueFactory = result => Host.LocalSocket(result)
            ?? (Environment.GetEnvironmentVariable(SocketVariable) is { Length: > 0 } path ? path : DefaultSocket);
    }

    public Option<string> Socket { get; } = new("--socket")
    {
        Description = $"Path of the daemon's Unix socket. Default: ${SocketVariable} if set, otherwise {DefaultSocket}.",
        HelpName = "PATH",
        Recursive = true,
    };

    public HostOption Host { get; }

    public Option<bool> Json { get; } = new("--json")
    {
        Description = "Print the result as JSON.",
        Recursive = true,
    };

    private Option<string?> Dc { get; } = new(PeerFlag, "--peer")
    {
        Description = "Run the command in the named peer cluster (data centre). The ls, inspect and backends commands also accept " +
            "'all'. Default: the local cluster.",
        HelpName = "NAME",
        Recursive = true,
    };

    /// <summary>Gives all verbs of a noun <c>--dc</c>.</summary>
    public Command AcrossDataCentres(Command noun)
    {
        noun.Options.Add(Dc);
        return noun;
    }

    public ApiClient Connect(ParseResult parsed, TimeSpan? timeout = null)
    {
        var (dc, flag) = (parsed.GetValue(Dc), parsed.GetResult(Dc)?.IdentifierToken?.Value);
        if (dc is not null && parsed.CommandResult.Command is CliCommand { IsLocalOnly: true } command)
            throw new CommandFailure(ExitCodes.BadInput, $"{flag}: '{ParseComplaint.PathOf(command)}' acts on the node that it runs on",
                $"run the command on a node of that data centre, without {flag}");
        if (dc is DataCentres.All or "")
            throw new CommandFailure(ExitCodes.BadInput, $"{flag} '{dc}': this command can run in only one data centre at a time",
                "give one of the peer names that 'overlaynet peer ls' lists");
        return new(parsed.GetValue(Socket)!, timeout, dc, Host.RemoteIn(parsed));
    }

    public bool IsForPeer(ParseResult parsed) => parsed.GetValue(Dc) is not null;

    public bool WantsJson(ParseResult parsed) => parsed.GetValue(Json);

    /// <summary>Makes a command whose action talks to the daemon and then is done.</summary>
    public void Action(Command command, Func<ParseResult, ApiClient, CancellationToken, Task> action) =>
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(Dc) == DataCentres.All && DataCentres.IsRead(command))
                return await DataCentres.ReadAllAsync(parsed, dc => new(parsed.GetValue(Socket)!, null, dc, Host.RemoteIn(parsed)),
                    WantsJson(parsed), action, cancellation);
            using var api = Connect(parsed);
            await action(parsed, api, cancellation);
            return ExitCodes.Ok;
        });

    /// <summary>A read: the daemon's own JSON when asked for (fields that this program does not know included), else a rendering.</summary>
    public void Read(Command command, Func<ParseResult, ApiOperation> operation, Action<ParseResult, byte[]> render) =>
        Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(operation(parsed), cancellation);
            if (WantsJson(parsed))
                WriteJson(parsed.InvocationConfiguration.Output, body);
            else
                render(parsed, body);
        });

    /// <summary>The end of a command that makes or changes an object: the daemon's own JSON when asked for, else the object's id.</summary>
    public void WriteId<T>(ParseResult parsed, byte[] body, JsonTypeInfo<T> type, Func<T, string> id)
    {
        var output = parsed.InvocationConfiguration.Output;
        if (WantsJson(parsed))
            WriteJson(output, body);
        else
            output.WriteLine(id(ApiClient.Parse(body, type)));
    }

    /// <summary>Prints an answer indented.</summary>
    public static void WriteJson(TextWriter output, byte[] body)
    {
        using var document = JsonDocument.Parse(body.Length == 0 ? "null"u8.ToArray() : body);
        using var buffer = new MemoryStream();
        using (var writer = new Utf8JsonWriter(buffer, new JsonWriterOptions { Indented = true }))
            document.WriteTo(writer);
        output.WriteLine(System.Text.Encoding.UTF8.GetString(buffer.GetBuffer(), 0, (int)buffer.Length));
    }
}
