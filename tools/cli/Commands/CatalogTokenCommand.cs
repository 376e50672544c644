using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Lists;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet catalog-token</c>: what proxies and Prometheus show to read the Consul API.</summary>
internal static class CatalogTokenCommand
{
    public static Command Create(Shell shell) => new CliCommand("catalog-token",
        "Manage the read-only tokens with which proxies and monitoring read the Consul catalog.",
        "catalog-token create --network edge traefik", "catalog-token ls")
    {
        Add(shell), List(shell),
        Objects.Inspect(shell, "catalog token", CatalogTokensApi.List, CatalogTokensApi.Show, "catalog-token inspect traefik"),
        Revoke(shell),
    };

    private static CliCommand Add(Shell shell)
    {
        var name = new Argument<string>("NAME") { Description = "Name of the token, such as the program that uses it." };
        var networks = Objects.ReferencesOption("--network",
            "Limit the token to the services of this network. Default: all networks, and host services.", NetworksApi.List, shell);
        var command = new CliCommand("create", "Create a read-only token for the Consul API, and print it. It is displayed only once.",
            "catalog-token create --network edge traefik", "catalog-token create prometheus") { name, networks };
        shell.Action(command, async (parsed, api, cancellation) => shell.WriteId(parsed, await api.SendAsync(CatalogTokensApi.Create,
            new CatalogTokenCreateRequest { Name = parsed.GetValue(name)!, Networks = parsed.GetValue(networks)?.ToList() }, cancellation),
            OverlayNetJson.Default.CatalogTokenInfo, token => token.Token!));
        return command;
    }

    private static CliCommand List(Shell shell)
    {
        var command = new CliCommand("ls", "List the catalog tokens without their secrets.", "catalog-token ls");
        var options = new ListOptions(shell, command, hasLabels: false, "ID", "NAME", "NETWORKS", "CREATED");
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(CatalogTokensApi.List, cancellation);
            await options.WriteAsync(parsed, body, () => ApiClient.Parse(body, OverlayNetJson.Default.ListCatalogTokenInfo).Select(Row));
        });
        return command;
    }

    private static ListRow Row(CatalogTokenInfo token) => new(NoLabels.Instance, token.Id, token.Name,
        token.Networks.Count == 0 ? "all" : string.Join(',', token.Networks), $"{token.CreatedAt.ToLocalTime():yyyy-MM-dd HH:mm:ss}");

    private static CliCommand Revoke(Shell shell)
    {
        var token = new Argument<string>("NAME|ID") { Description = "Token to revoke, as shown by 'overlaynet catalog-token ls'." };
        var command = new CliCommand("revoke", "Revoke a catalog token. Its blocking queries end, and further requests are refused.",
            "catalog-token revoke traefik") { token };
        shell.Action(command, async (parsed, api, cancellation) => shell.WriteId(parsed,
            await api.SendAsync(CatalogTokensApi.Revoke.For(parsed.GetValue(token)!), cancellation),
            OverlayNetJson.Default.CatalogTokenInfo, revoked => revoked.Name));
        return command;
    }
}
