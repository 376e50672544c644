using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet peer</c>, and the verbs of <c>service</c> that are about peers.</summary>
internal static class PeerCommands
{
    public static Command Create(Shell shell) => new CliCommand("peer", "Manage peering with clusters in other data centres.", "peer ls")
    {
        new CliCommand("token",
            "Manage the one-time tokens that let another cluster peer with this cluster.",
            "peer token create --name east") { CreateToken(shell), RevokeToken(shell) },
        Add(shell),
        List(shell),
        Objects.Inspect(shell, "peer", PeeringApi.List, PeeringApi.Show, "peer inspect west"),
        Update(shell),
        Remove(shell),
    };

    public static CliCommand Export(Shell shell, Option<string?> network)
    {
        var reference = Objects.Reference("SERVICE", "service", ServicesApi.List, shell);
        var to = new Option<string>("--to")
        {
            Description = "Comma-separated list of all peer clusters that may use the service; '' stops exporting the service.",
            HelpName = "PEERS",
            Required = true,
        };
        var command = new CliCommand("export-to-peer",
            "Export a service to peer clusters.", "service export-to-peer --to east web") { network, to, reference };
        command.Aliases.Add("export");
        shell.Action(command, async (parsed, api, cancellation) => shell.WriteId(parsed,
            await api.SendAsync(ServicesApi.Update.For(parsed.GetValue(reference)!, parsed, network),
                new ServiceUpdateRequest { Export = parsed.GetValue(to) }, cancellation),
            OverlayNetJson.Default.Service, service => service.Id));
        return command;
    }

    public static CliCommand Import(Shell shell)
    {
        var source = new Argument<string>("PEER:NETWORK/SERVICE")
        {
            Description = "Service to import, as shown in the OFFERS column of 'overlaynet peer ls', prefixed with the peer's name.",
        };
        var network = Objects.ReferenceOption("--network",
            "Local network to create the service in. Default: the network with the same name as in the peer cluster.",
            NetworksApi.List, shell);
        var name = Inputs.Text("--name", "Local name of the imported service. Default: SERVICE-PEER, such as web-west.", "NAME");
        var command = new CliCommand("import-from-peer",
            "Import a peer cluster's service and give it a local service VIP.", "service import-from-peer --network app west:app/web")
        {
            network, name, source,
        };
        command.Aliases.Add("import");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var import = parsed.GetValue(source)!;
            if (import.Split(':', '/') is not [var peer, var theirs, var service])
                throw new CommandFailure(ExitCodes.BadInput, $"'{import}' is not in the form PEER:NETWORK/SERVICE",
                    "give the peer cluster, network and service, such as dc2:app/web");
            var request = new ServiceCreateRequest
            {
                Name = parsed.GetValue(name) ?? $"{service}-{peer}",
                Network = parsed.GetValue(network) ?? theirs,
                Import = import,
            };
            var body = await api.SendAsync(ServicesApi.Create, request, cancellation);
            shell.WriteId(parsed, body, OverlayNetJson.Default.Service, made => made.Id);
        });
        return command;
    }

    private static Option<string> Name() =>
        new("--name") { Description = "Name by which this cluster refers to the peer cluster.", HelpName = "NAME", Required = true };

    private static Option<string?> Allow() =>
        Inputs.Word("--allow",
            "Access that the peer cluster gets to this cluster through --peer commands. Default: read.", "none", "read", "manage");

    private static string Allowed(ParseResult parsed, Option<string?> allow) => parsed.GetValue(allow)?.ToLowerInvariant() ?? "read";

    private static CliCommand CreateToken(Shell shell)
    {
        var (name, allow, quiet) = (Name(), Allow(), new Option<bool>("--quiet", "-q") { Description = "Print only the token." });
        var renew = new Option<bool>("--renew")
        {
            Description = "Create a token that replaces the secret of the existing peer --name, through 'overlaynet peer update' there.",
        };
        var command =
            new CliCommand("create",
                "Create a peering token that one cluster can use once, within ten minutes.",
                "peer token create --name east") { name, allow, renew, quiet };
        shell.Action(command, async (parsed, api, cancellation) => shell.WriteId(parsed,
            await api.SendAsync(PeeringApi.CreateToken, new PeerTokenRequest(parsed.GetValue(name)!,
                parsed.GetValue(allow)?.ToLowerInvariant(), parsed.GetValue(renew)), cancellation),
            FederationJson.Default.PeerToken, token => parsed.GetValue(quiet) ? token.Token
                : "Run this on a manager of the other cluster within ten minutes. " + (parsed.GetValue(renew)
                    ? "The last word is the name that the other cluster uses for this cluster:\n\n" +
                        $"    overlaynet peer update --token {token.Token} {Suggested(token, parsed.GetValue(name))}"
                    : "--name is the name that the other cluster will use for this cluster:\n\n" +
                        $"    overlaynet peer add --name {Suggested(token, parsed.GetValue(name))} {token.Token} {token.Host}")));
        return command;
    }

    /// <summary>A name for this cluster in the other one, which may also have the default name.</summary>
    private static string Suggested(PeerToken token, string? other) =>
        token.Dc is not (null or "dc1") ? token.Dc : other == "dc2" ? "main" : "dc2";

    private static CliCommand Update(Shell shell)
    {
        var name = new Argument<string>("NAME") { Description = "Name of the peer cluster." };
        var addresses = Inputs.Texts("--address",
            "Address of a manager of the peer cluster, tried before those that it reports. Replaces earlier ones; '' means none. " +
                "Unchanged if omitted.",
            "HOST[:PORT]");
        var allow = Inputs.Word("--allow",
            "Access that the peer cluster gets to this cluster through --peer commands. Unchanged if omitted.", "none", "read", "manage");
        var token = Inputs.Text("--token",
            "Token from 'overlaynet peer token create --renew' in the peer cluster. Replaces the secret in both clusters. " +
                "Unchanged if omitted.", "TOKEN");
        var command = new CliCommand("update", "Change a peer cluster's address, secret, access level or labels. Imports and exports stay.",
            "peer update --allow none west") { addresses, allow, token, name };
        var lists = new ListFlags<Peer, PeerUpdateRequest>(shell, command,
        [
            EditableList.Of<Peer, PeerUpdateRequest>("--address", "HOST[:PORT]", ListRules.Hosts, peer => peer.Addresses ?? [],
                (request, all) => request with { Addresses = all }),
            EditableList.OfLabels<Peer, PeerUpdateRequest>(peer => peer.Labels ?? new Dictionary<string, string>(),
                (request, all) => request with { Labels = all }),
        ]);
        Objects.RequireChange(command, "give --address, --allow, --token, --label-add or --label-rm");
        shell.Action(command, async (parsed, api, cancellation) => shell.WriteId(parsed,
            await lists.UpdateAsync(parsed, api, PeeringApi.Show.For(parsed.GetValue(name)!), PeeringApi.Update.For(parsed.GetValue(name)!),
                () => new(parsed.GetValue(addresses) switch { null or [] => null, [""] => [], var given => given },
                    parsed.GetValue(allow)?.ToLowerInvariant(), parsed.GetValue(token)), cancellation),
            OverlayNetJson.Default.Peer, peer => peer.Name));
        return command;
    }

    private static CliCommand RevokeToken(Shell shell) => Removal(shell, "revoke",
        "Revoke an unused peering token.", "peer token revoke east", PeeringApi.RevokeToken);

    private static CliCommand Remove(Shell shell) => Removal(shell, "rm",
        "Remove a peer cluster and stop all traffic to and from it.", "peer rm west", PeeringApi.Remove);

    private static CliCommand Removal(Shell shell, string verb, string description, string example, ApiOperation remove)
    {
        var name = new Argument<string>("NAME") { Description = "Name of the peer cluster." };
        var command = new CliCommand(verb, description, example) { name };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            await api.SendAsync(remove.For(parsed.GetValue(name)!), cancellation);
            parsed.InvocationConfiguration.Output.WriteLine(parsed.GetValue(name));
        });
        return command;
    }

    private static CliCommand Add(Shell shell)
    {
        var (name, allow) = (Name(), Allow());
        var token = new Argument<string>("TOKEN") { Description = "Token printed by 'overlaynet peer token create' in the other cluster." };
        var host = new Argument<string>("HOST") { Description = "Address of a manager of the other cluster." };
        var command =
            new CliCommand("add",
                "Peer with another cluster, using a token created in that cluster.",
                "peer add --name west ONPEER-1-... 192.0.2.1") { name, allow, token, host };
        shell.Action(command, async (parsed, api, cancellation) => shell.WriteId(parsed,
            await api.SendAsync(PeeringApi.Add, new PeerAddRequest(parsed.GetValue(name)!, parsed.GetValue(token)!, parsed.GetValue(host)!,
                Allowed(parsed, allow)), cancellation),
            OverlayNetJson.Default.Peer, peer => peer.Name));
        return command;
    }

    private static CliCommand List(Shell shell)
    {
        var command = new CliCommand("ls", "List peer clusters, their reachability and the services they export.", "peer ls");
        var options = new ListOptions(shell, command, hasLabels: true, "NAME", "MANAGERS", "WAYS", "ALLOWED", "OFFERS", "TROUBLE");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(PeeringApi.List, cancellation);
            await options.WriteAsync(parsed, body, () => ApiClient.Parse(body, FederationJson.Default.ListPeerReport).Select(Row));
        });
        return command;
    }

    private static ListRow Row(PeerReport peer) => new(peer.Labels ?? new Dictionary<string, string>(), peer.Name,
        peer.Silence is null ? "heard" : $"unreachable for {Text.Age(peer.Silence.SinceUnixMs, DateTimeOffset.UtcNow)}",
        Text.Or(string.Join(", ", peer.Ways.Values.CountBy(route => route).Select(route => $"{route.Key}: {route.Value}"))),
        peer.Allow, Text.Or(string.Join(", ", peer.Offers)), Text.Or(peer.Silence?.Reason));
}
