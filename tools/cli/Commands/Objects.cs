using System.CommandLine;
using System.CommandLine.Completions;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary>What commands on named objects share: arguments that complete from the registry, inspect and rm.</summary>
internal static class Objects
{
    // Somebody waits at a prompt: no suggestions are better than late ones.
    private static readonly TimeSpan CompletionTimeout = TimeSpan.FromMilliseconds(500);

    public static Argument<string> Reference(string name, string noun, ApiOperation list, Shell shell)
    {
        var argument = new Argument<string>(name) { Description = $"Name, ID or ID prefix of the {noun}." };
        argument.CompletionSources.Add(context => Names(context, list, shell));
        return argument;
    }

    public static Argument<string[]> References(string name, string noun, ApiOperation list, Shell shell)
    {
        var argument = new Argument<string[]>(name)
        {
            Description = $"Names, IDs or ID prefixes of one or more {noun}s.",
            Arity = ArgumentArity.OneOrMore,
        };
        argument.CompletionSources.Add(context => Names(context, list, shell));
        return argument;
    }

    public static Option<string?> ReferenceOption(string option, string description, ApiOperation list, Shell shell)
    {
        var result = Inputs.Text(option, description, "NAME|ID");
        result.CompletionSources.Add(context => Names(context, list, shell));
        return result;
    }

    /// <summary>The same for an option that may be given several times.</summary>
    public static Option<string[]> ReferencesOption(string option, string description, ApiOperation list, Shell shell)
    {
        var result = Inputs.Texts(option, description, "NAME|ID");
        result.CompletionSources.Add(context => Names(context, list, shell));
        return result;
    }

    /// <summary>Makes a command create an object from a name and declared options.</summary>
    /// <param name="request">A request with only the name.</param>
    /// <param name="then">Runs after the object's id is printed.</param>
    public static CliCommand Create<T, TRequest>(Shell shell, CliCommand command, string nameHelp, ApiOperation<TRequest, T> create,
        OptionSet<T> options, Func<string, TRequest> request, Func<T, string> id,
        Func<ParseResult, ApiClient, T, CancellationToken, Task>? then = null)
        where T : class where TRequest : class
    {
        var name = new Argument<string>("NAME") { Description = nameHelp };
        var flags = Flags(shell, command, options.All, update: false);
        command.Arguments.Add(name);
        TRequest Read(ParseResult parsed) => flags.Fill(request(parsed.GetValue(name)!), parsed);
        command.Creates = (flags, Read);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(create, Read(parsed), cancellation);
            shell.WriteId(parsed, body, create.Response!, id);
            await (then?.Invoke(parsed, api, ApiClient.Parse(body, create.Response!), cancellation) ?? Task.CompletedTask);
        });
        return command;
    }

    /// <summary>Makes a command update an object with declared options.</summary>
    public static CliCommand Update<T, TRequest>(Shell shell, CliCommand command, string noun, ObjectOperations routes,
        ApiOperation<TRequest, T> update, IEnumerable<SpecOption> options, IEnumerable<EditableList<T, TRequest>> lists, Func<T, string> id,
        Option<string?>? network = null, Func<TRequest, T, string?>? warning = null,
        Func<ParseResult, ApiClient, T, CancellationToken, Task>? then = null)
        where TRequest : class, new()
    {
        var reference = Reference(noun.Split(' ')[^1].ToUpperInvariant(), noun, routes.List, shell);
        if (network is not null)
            command.Options.Add(network);
        var flags = Flags(shell, command, options, update: true);
        var listFlags = new ListFlags<T, TRequest>(shell, command, lists);
        command.Arguments.Add(reference);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var name = parsed.GetValue(reference)!;
            TRequest Request() => flags.Fill(new TRequest(), parsed);
            var body = await listFlags.UpdateAsync(parsed, api, routes.Show.For(name, parsed, network), update.For(name, parsed, network),
                Request, cancellation);
            shell.WriteId(parsed, body, update.Response!, id);
            if (warning?.Invoke(Request(), ApiClient.Parse(body, update.Response!)) is { } text)
                await parsed.InvocationConfiguration.Error.WriteLineAsync($"overlaynet: warning: {text}");
            await (then?.Invoke(parsed, api, ApiClient.Parse(body, update.Response!), cancellation) ?? Task.CompletedTask);
        });
        return command;
    }

    /// <summary>Refuses an update command without any option.</summary>
    /// <param name="remedy">Names the options.</param>
    public static CliCommand RequireChange(CliCommand command, string remedy)
    {
        command.Validators.Add(result =>
        {
            if (!command.Options.Any(option => option.Name != "--network" && result.GetResult(option) is { Implicit: false }))
                result.AddError(Inputs.Complaint("no setting to change is given", remedy));
        });
        return command;
    }

    private static SpecFlags Flags(Shell shell, Command command, IEnumerable<SpecOption> options, bool update)
    {
        var flags = new SpecFlags(options, update, (option, help) => ReferenceOption(
            option.Flag, help, option.Type == OptionType.NetworkName ? NetworksApi.List : ServicesApi.List, shell));
        flags.AddTo(command);
        return flags;
    }

    /// <summary>Prints the objects as a JSON array, as Docker's inspect does.</summary>
    public static CliCommand Inspect(Shell shell, string noun, ApiOperation list, ApiOperation show, string example,
        Option<string?>? network = null, Func<ApiClient, byte[], CancellationToken, Task<byte[]>>? amend = null)
    {
        var references = References(noun.Split(' ')[^1].ToUpperInvariant(), noun, list, shell);
        var command = new CliCommand("inspect", $"Show the details of one or more {noun}s as JSON.", example) { references };
        if (network is not null)
            command.Options.Add(network);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var objects = new List<byte[]>();
            foreach (var reference in parsed.GetValue(references)!)
            {
                var body = await api.SendAsync(show.For(reference, parsed, network), cancellation);
                objects.Add(amend is null ? body : await amend(api, body, cancellation));
            }
            Shell.WriteJson(parsed.InvocationConfiguration.Output, Array(objects));
        });
        return command;
    }

    /// <param name="force">What <c>--force</c> does; null: there is no such flag.</param>
    /// <param name="finish">Takes the place of <see cref="FinishAsync"/>.</param>
    public static CliCommand Remove(Shell shell, string noun, ObjectOperations routes, string description, string example,
        Option<string?>? network = null, string? force = null,
        Func<ParseResult, ApiClient, IReadOnlyList<string>, Func<string, Task>, CancellationToken, Task>? finish = null)
    {
        var forced = new Option<bool>("--force", "-f") { Description = force };
        var references = References(noun.Split(' ')[^1].ToUpperInvariant(), noun, routes.List, shell);
        var command = new CliCommand("rm", description, example) { references };
        command.Aliases.Add("remove");
        if (network is not null)
            command.Options.Add(network);
        if (force is not null)
            command.Options.Add(forced);
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var isForced = force is not null && parsed.GetValue(forced);
            var distinct = await LookAtAllAsync(parsed, parsed.GetValue(references)!,
                reference => MayRemoveAsync(api, routes, reference, parsed, network, isForced, cancellation));
            Task RemoveAsync(string reference) => api.SendAsync(routes.Remove.For(reference, parsed, network, isForced), cancellation);
            await (finish?.Invoke(parsed, api, distinct, RemoveAsync, cancellation) ?? FinishAsync(parsed, distinct, RemoveAsync));
        });
        return command;
    }

    /// <summary>
    /// Does the same with every reference and prints each when done, as Docker does. Of several, all are looked at before the first is
    /// changed; one that fails after that does not keep the rest back.
    /// </summary>
    /// <param name="look">Gives the object, or throws what speaks against the change.</param>
    public static async Task EachAsync(ParseResult parsed, IReadOnlyList<string> references, Func<string, Task<byte[]>> look,
        Func<string, Task> action)
    {
        references = await LookAtAllAsync(parsed, references, look);
        await FinishAsync(parsed, references, action);
    }

    /// <summary>The second half of <see cref="EachAsync"/>, for references that <see cref="LookAtAllAsync"/> gave.</summary>
    public static Task FinishAsync(ParseResult parsed, IReadOnlyList<string> references, Func<string, Task> action) =>
        TryAsync(parsed, references, async reference =>
        {
            await action(reference);
            parsed.InvocationConfiguration.Output.WriteLine(reference);
        });

    /// <summary>Of several objects, looks at all. One that is named twice, be it by name and by id, counts once.</summary>
    public static async Task<IReadOnlyList<string>> LookAtAllAsync(ParseResult parsed, IReadOnlyList<string> references,
        Func<string, Task<byte[]>> look)
    {
        // What speaks against the change of a single one is said when it is tried.
        if (references.Count == 1)
            return references;
        var seen = new HashSet<string>(StringComparer.Ordinal);
        var distinct = new List<string>();
        await TryAsync(parsed, [.. references.Distinct(StringComparer.Ordinal)], async reference =>
        {
            using var found = JsonDocument.Parse(await look(reference));
            if (seen.Add(found.RootElement.TryGetProperty("id", out var id) ? id.GetString()! : reference))
                distinct.Add(reference);
        });
        return distinct;
    }

    /// <exception cref="CommandFailure">The first refusal; further ones are printed.</exception>
    private static async Task TryAsync(ParseResult parsed, IReadOnlyList<string> references, Func<string, Task> action)
    {
        CommandFailure? first = null;
        foreach (var reference in references)
        {
            try
            {
                await action(reference);
            }
            catch (CommandFailure failure) when (references.Count > 1)
            {
                if (first is not null)
                    parsed.InvocationConfiguration.Error.WriteLine($"overlaynet: {failure.Message}");
                first ??= failure;
            }
        }
        if (first is not null)
            throw first;
    }

    /// <summary>Asks what would speak against an object's removal, or against a change of an endpoint by this node.</summary>
    /// <returns>The object.</returns>
    public static async Task<byte[]> MayRemoveAsync(
        ApiClient api, ObjectOperations routes, string reference, ParseResult parsed, Option<string?>? network, bool force,
        CancellationToken cancellation)
    {
        try
        {
            return await api.SendAsync(routes.CheckRemoval.For(reference, parsed, network, force), cancellation);
        }
        catch (CommandFailure failure) when (failure.IsUnknownRoute)
        {
            // A daemon of an older release: whether there is such an object is all that can be asked.
            return await api.SendAsync(routes.Show.For(reference, parsed, network), cancellation);
        }
    }

    /// <summary>The operation on one object, within the network that an option names.</summary>
    public static T For<T>(this T operation, string reference, ParseResult parsed, Option<string?>? network, bool force = false)
        where T : ApiOperation =>
        operation.For(reference).With(("network", network is null ? null : parsed.GetValue(network)), ("force", force ? "true" : null));

    private static byte[] Array(List<byte[]> objects)
    {
        using var buffer = new MemoryStream();
        buffer.Write("["u8);
        for (var i = 0; i < objects.Count; i++)
        {
            if (i > 0)
                buffer.Write(","u8);
            buffer.Write(objects[i]);
        }
        buffer.Write("]"u8);
        return buffer.ToArray();
    }

    public static IEnumerable<CompletionItem> Names(CompletionContext context, ApiOperation list, Shell shell)
    {
        try
        {
            // ssh might ask for a passphrase in the middle of the line that is being typed.
            if (shell.Host.RemoteIn(context.ParseResult) is not null)
                return [];
            using var api = new ApiClient(context.ParseResult.GetValue(shell.Socket)!, CompletionTimeout);
            using var objects = JsonDocument.Parse(api.SendAsync(list, CancellationToken.None).GetAwaiter().GetResult());
            return [.. objects.RootElement.EnumerateArray().Select(item => new CompletionItem(item.GetProperty("name").GetString()!))];
        }
        catch (Exception e) when (e is CommandFailure or DaemonUnreachable or JsonException or InvalidOperationException
            or KeyNotFoundException)
        {
            return [];
        }
    }
}
