using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Lists;

/// <summary>
/// The <c>-add</c> and <c>-rm</c> flags of an update command. The API only replaces whole lists, so the command reads the object, and
/// writes the edited lists on the condition that the object is unchanged.
/// </summary>
internal sealed class ListFlags<T, TRequest>
{
    private const int MaxAttempts = 30;
    private const int MaxRetryDelayMs = 200;
    private readonly Shell _shell;
    private readonly List<Flags> _lists = [];

    /// <param name="command">Gets the flags. It already has those that replace lists.</param>
    public ListFlags(Shell shell, Command command, IEnumerable<EditableList<T, TRequest>> lists)
    {
        _shell = shell;
        foreach (var list in lists)
        {
            var replace = command.Options.FirstOrDefault(option => option.Name == list.ReplacedBy);
            // The daemon itself adds and removes external backends.
            _lists.Add(command.Options.Any(option => option.Name == $"{list.Flag}-add")
                ? new(list, replace, null, null)
                : AddFlags(command, list, replace));
        }
    }

    /// <summary>Sends the update, and reports on standard error what a replaced list has lost.</summary>
    /// <param name="request">Makes the request of the command's other options.</param>
    /// <returns>The updated object.</returns>
    public async Task<byte[]> UpdateAsync(ParseResult parsed, ApiClient api, ApiOperation show, ApiOperation<TRequest, T> update,
        Func<TRequest> request, CancellationToken cancellation)
    {
        var wanted = request();
        var replaced = _lists.Where(flags => IsGiven(parsed, flags.Replace)).Select(flags => flags.List).ToList();
        var edited = _lists.FindAll(flags => IsGiven(parsed, flags.Add) || IsGiven(parsed, flags.Remove));
        var before = await TryReadAsync(() => api.SendAsync(show, cancellation));
        var body = edited.Count == 0
            ? await api.SendAsync(update, wanted, cancellation)
            : await EditAsync(parsed, api, show, update, request, edited, cancellation);
        var after = before.Length > 0 ? await TryReadAsync(() => Task.FromResult(body)) : [];
        foreach (var (list, old, current) in replaced.Zip(before, after))
        {
            if (old.Except(current).Where(entry => !current.Exists(other => list.Rules.Replaces(other, entry))).ToList() is [_, ..] removed
                && list.Notice(removed) is { } notice)
                await parsed.InvocationConfiguration.Error.WriteLineAsync($"overlaynet: {notice}");
        }
        return body;

        // Only for the notice: the update also works where a list cannot be read, such as a health check in a peer cluster.
        async Task<List<string>[]> TryReadAsync(Func<Task<byte[]>> read)
        {
            if (replaced.Count == 0)
                return [];
            try
            {
                var stored = ApiClient.Parse(await read(), update.Response!);
                return await Task.WhenAll(replaced.Select(list => list.ReadAsync(api, stored, cancellation)));
            }
            catch (CommandFailure)
            {
                return [];
            }
        }
    }

    private async Task<byte[]> EditAsync(ParseResult parsed, ApiClient api, ApiOperation show, ApiOperation<TRequest, T> update,
        Func<TRequest> request, List<Flags> edited, CancellationToken cancellation)
    {
        // Peer clusters, and managers of some releases, take no condition.
        var isConditional = !_shell.IsForPeer(parsed);
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            var (json, tag) = await api.GetTaggedAsync(show, cancellation);
            var (stored, wanted) = (ApiClient.Parse(json, update.Response!), request());
            foreach (var (list, _, add, remove) in edited)
                wanted = list.Write(wanted, stored,
                    list.Edit(stored, await list.ReadAsync(api, stored, cancellation), parsed.GetValue(add!)!, parsed.GetValue(remove!)!));
            try
            {
                return await api.SendAsync(update with { IfMatch = isConditional ? tag : null }, wanted, cancellation);
            }
            catch (CommandFailure failure) when (failure.Code == ErrorCodes.UnsupportedPrecondition && isConditional)
            {
                isConditional = false;
            }
            catch (CommandFailure failure) when (failure.Code == ErrorCodes.PreconditionFailed)
            {
                await Task.Delay(Random.Shared.Next(MaxRetryDelayMs), cancellation);
            }
        }
        throw new CommandFailure(ExitCodes.Failed, "nothing was changed, because others keep changing the object", "try again");
    }

    private static Flags AddFlags(Command command, EditableList<T, TRequest> list, Option? replace)
    {
        var isLabels = list.Rules == ListRules.Labels;
        var subject = isLabels && list.Flag == "--label" ? "a label" : $"an entry of {list.Flag}";
        var addHelp = $"Add {subject}{(isLabels ? " or change its value" : "")}, and keep the others. {HelpText.Unchanged}";
        var add = isLabels ? Inputs.Labels($"{list.Flag}-add", addHelp) : Inputs.Texts($"{list.Flag}-add", addHelp, list.Syntax);
        var remove = Inputs.Texts($"{list.Flag}-rm", $"Remove {subject}, and keep the others. {HelpText.Unchanged}",
            list.Rules.Key ?? list.Syntax);
        command.Options.Add(add);
        command.Options.Add(remove);
        command.Validators.Add(result =>
        {
            foreach (var given in new[] { add, remove }.Select(result.GetResult).Where(given => given is { Implicit: false }))
            {
                if (replace is not null && result.GetResult(replace) is { Implicit: false })
                    result.AddError(Inputs.Complaint($"{replace.Name} and {given!.Option.Name} cannot be used together",
                        $"{replace.Name} replaces the whole list, so use only one of them"));
                else if (given!.Tokens.Any(token => token.Value.Length == 0))
                    result.AddError(Inputs.Complaint($"{given.Option.Name} '': the value is empty", $"give {given.Option.HelpName}"));
            }
        });
        return new(list, replace, add, remove);
    }

    private static bool IsGiven(ParseResult parsed, Option? option) =>
        option is not null && parsed.GetResult(option) is { Implicit: false };

    private sealed record Flags(EditableList<T, TRequest> List, Option? Replace, Option<string[]>? Add, Option<string[]>? Remove);
}
