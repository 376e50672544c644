using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet token</c>: what new nodes show when they join.</summary>
internal static class TokenCommand
{
    private static readonly string[] Roles = ["worker", "manager"];

    public static Command Create(Shell shell) => new CliCommand("token", "Manage the tokens that new nodes use to join the cluster.",
        "token show", "token rotate worker", "token create --once worker")
    {
        Show(shell), Rotate(shell), Further(shell), List(shell), Inspect(shell), Update(shell), Revoke(shell),
    };

    private static CliCommand Show(Shell shell)
    {
        var role = Role("Show only the token for this role: worker or manager. Default: both.", ArgumentArity.ZeroOrOne);
        var quiet = new Option<bool>("--quiet", "-q") { Description = "Print only the token. Requires ROLE." };
        var command = new CliCommand("show",
            "Show the join tokens and the command to join with each token.", "token show", "token show --quiet worker") { role,
            quiet };
        command.Validators.Add(result =>
        {
            if (result.GetValue(quiet) && result.GetValue(role) is null)
                result.AddError(Inputs.Complaint("--quiet needs a role", "give the role, as in 'overlaynet token show --quiet worker'"));
        });
        shell.Read(command, _ => TokensApi.Show, (parsed, body) => Print(parsed, body, parsed.GetValue(role), parsed.GetValue(quiet)));
        return command;
    }

    private static CliCommand Rotate(Shell shell)
    {
        var role = Role("Role whose join token is replaced: worker or manager.", ArgumentArity.ExactlyOne);
        var command = new CliCommand("rotate",
            "Replace a join token. The old token stops working; nodes that have already joined are not affected.",
            "token rotate worker") { role };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(TokensApi.Rotate.With(("role", parsed.GetValue(role))), cancellation);
            if (shell.WantsJson(parsed))
                Shell.WriteJson(parsed.InvocationConfiguration.Output, body);
            else
                Print(parsed, body, parsed.GetValue(role), quiet: false);
        });
        return command;
    }

    private static CliCommand Further(Shell shell)
    {
        var role = Role("Role of the nodes that join with the token: worker or manager.", ArgumentArity.ExactlyOne);
        var ttl = new DurationOption("--ttl", new("1s", "366d") { WholeSeconds = true }, "Lifetime of the token. Default: 1h.");
        var once = new Option<bool>("--once") { Description = "Make the token single-use: only one node can join with it." };
        var labels = Inputs.Labels();
        var command = new CliCommand("create", "Create a temporary join token. The token is displayed only once.",
            "token create worker", "token create --once --ttl 10m manager") { role, ttl, once, labels };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(TokensApi.Create, new TokenCreateRequest
            {
                Role = parsed.GetValue(role) == "manager" ? NodeRole.Manager : NodeRole.Worker,
                TtlSeconds = (long)(ttl.ValueIn(parsed)?.TotalSeconds ?? 0),
                Once = parsed.GetValue(once),
                Labels = Inputs.LabelsOf(parsed.GetValue(labels)),
            }, cancellation);
            var output = parsed.InvocationConfiguration.Output;
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, body);
                return;
            }
            var made = ApiClient.Parse(body, OverlayNetJson.Default.TokenInfo);
            output.WriteLine(
                $"To add a {Text.Word(made.Role)} ({(made.Once ? "single use, " : "")}valid until {made.ExpiresAt?.ToLocalTime():u}): " +
                    $"overlaynet join --token {made.Token} {made.Host ?? "HOST"}");
        });
        return command;
    }

    private static CliCommand List(Shell shell)
    {
        var command = new CliCommand("ls", "List join tokens without their secrets.", "token ls");
        var options = new ListOptions(shell, command, hasLabels: true, "ID", "ROLE", "STATE", "EXPIRES", "ONCE", "USED BY");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(TokensApi.List, cancellation);
            await options.WriteAsync(parsed, body, () => ApiClient.Parse(body, OverlayNetJson.Default.ListTokenInfo).Select(Row));
        });
        return command;
    }

    private static ListRow Row(TokenInfo token) => new(LabelsOf(token), token.Id, Text.Word(token.Role), token.State,
        token.ExpiresAt is { } at ? $"{at.ToLocalTime():yyyy-MM-dd HH:mm:ss}" : "when rotated", token.Once ? "yes" : "no",
        Text.Or(token.UsedBy ?? ""));

    private static IReadOnlyDictionary<string, string> LabelsOf(TokenInfo token) => token.Labels ?? new Dictionary<string, string>();

    private static CliCommand Inspect(Shell shell)
    {
        var command = Objects.Inspect(shell, "join token", TokensApi.List, TokensApi.Inspect, "token inspect 1a2b3c4d");
        command.Arguments[0].Description = "IDs of one or more join tokens, as shown by 'overlaynet token ls'.";
        return command;
    }

    private static CliCommand Update(Shell shell)
    {
        var id = Id();
        var command = new CliCommand("update", "Change the labels of a temporary join token.",
            "token update --label-add rack=b4 1a2b3c4d") { id };
        var lists = new ListFlags<TokenInfo, TokenUpdateRequest>(shell, command,
            [EditableList.OfLabels<TokenInfo, TokenUpdateRequest>(LabelsOf, (_, all) => new(all))]);
        Objects.RequireChange(command, "give --label-add or --label-rm");
        shell.Action(command, async (parsed, api, cancellation) => shell.WriteId(parsed, await lists.UpdateAsync(parsed, api,
            TokensApi.Inspect.For(parsed.GetValue(id)!), TokensApi.Update.For(parsed.GetValue(id)!), () => new(), cancellation),
            OverlayNetJson.Default.TokenInfo, token => token.Id));
        return command;
    }

    private static Argument<string> Id() => new("ID") { Description = "ID of a temporary join token, as shown by 'overlaynet token ls'." };

    private static CliCommand Revoke(Shell shell)
    {
        var id = Id();
        var command = new CliCommand("revoke",
            "Revoke a temporary join token. Nodes that have already joined are not affected.", "token revoke 1a2b3c4d") { id };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            await api.SendAsync(TokensApi.Revoke.For(parsed.GetValue(id)!), cancellation);
            parsed.InvocationConfiguration.Output.WriteLine(parsed.GetValue(id));
        });
        return command;
    }

    private static Argument<string?> Role(string description, ArgumentArity arity)
    {
        var argument = new Argument<string?>("ROLE") { Description = description, Arity = arity };
        argument.Validators.Add(result =>
        {
            if (result.Tokens is [var token] && !Roles.Contains(token.Value))
                result.AddError(Inputs.Complaint($"role '{token.Value}' is unknown", $"use {string.Join(" or ", Roles)}"));
        });
        argument.CompletionSources.Add(Roles);
        return argument;
    }

    private static void Print(ParseResult parsed, byte[] body, string? role, bool quiet)
    {
        var output = parsed.InvocationConfiguration.Output;
        var tokens = ApiClient.Parse(body, OverlayNetJson.Default.TokenBody);
        foreach (var (name, token) in new[] { ("worker", tokens.Worker), ("manager", tokens.Manager) })
        {
            if (role is not null && role != name)
                continue;
            if (quiet)
                output.WriteLine(token);
            else
                output.WriteLine($"To add a {name}: overlaynet join --token {token} {tokens.Host ?? "HOST"}");
        }
    }
}
