using System.CommandLine;
using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Cni;
using OverlayNet.Tools.Netavark;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet netavark</c>: what podman 5 calls for networks of driver overlaynet. Errors are netavark's: {"error":
/// "..."}.</summary>
internal static class NetavarkCommand
{
    public static Command Create(Shell shell)
    {
        var command = new CliCommand("netavark", "Run as a netavark network plugin (called by Podman 5).", "netavark info");
        var info = new CliCommand("info", "Print the plugin version and the netavark API version.", "netavark info");
        info.SetAction(parsed => parsed.InvocationConfiguration.Output.WriteLine(
            new JsonObject
            {
                ["version"] = typeof(NetavarkCommand).Assembly.GetName().Version!.ToString(3),
                ["api_version"] = NetavarkPlugin.ApiVersion
            }.ToJsonString()));
        command.Subcommands.Add(info);
        command.Subcommands.Add(Verb(shell, "create",
            "Validate and complete a Podman network definition, read as JSON from standard input.", withNetns: false,
            (api, input, _, cancellation) => CreateAsync(api, input, cancellation)));
        command.Subcommands.Add(Verb(shell, "setup", "Attach a Podman container, described by JSON on standard input.", withNetns: true,
            SetupAsync));
        command.Subcommands.Add(Verb(shell, "teardown", "Detach a Podman container, described by JSON on standard input.", withNetns: true,
            async (api, input, netns, cancellation) =>
            {
                // podman also calls this after a refused setup.
                if (IsRootless)
                    return null;
                try
                {
                    await api.SendAsync(DaemonApi.Detach, NetavarkPlugin.Detach(input, netns), cancellation);
                }
                catch (CommandFailure e) when (e.ExitCode == ExitCodes.BadInput)
                {
                    // Not attached any more: the reaper, or a teardown before this one.
                }
                return null;
            }));
        return command;
    }

    private static bool IsRootless => Rootless.IsCaller || !Environment.IsPrivilegedProcess;

    private static void RefuseRootless()
    {
        if (IsRootless)
            throw new CommandFailure(ExitCodes.BadInput, Rootless.Problem, Rootless.Remedy);
    }

    private static async Task<JsonObject?> CreateAsync(ApiClient api, JsonObject podman, CancellationToken cancellation)
    {
        RefuseRootless();
        var overlay = await CheckAsync(api, NetavarkPlugin.Requirements(podman), cancellation);
        if (NetavarkPlugin.DnsWarning(podman) is { } warning)
            Warn(warning);
        return NetavarkPlugin.Create(podman, overlay);
    }

    private static async Task<JsonObject?> SetupAsync(ApiClient api, JsonObject call, string netns, CancellationToken cancellation)
    {
        RefuseRootless();
        var request = NetavarkPlugin.Attach(call, netns);
        var usesDns = NetavarkPlugin.UsesDns(call["network"]!.AsObject());
        if (NetavarkPlugin.Isolation(call) is { } isolation)
            await CheckAsync(api, isolation, cancellation);
        var attached = await AttachAsync(api, request, cancellation);
        foreach (var warning in NetavarkPlugin.Warnings(call, attached.Network))
            Warn(warning);
        return NetavarkPlugin.Status(attached, usesDns);
    }

    /// <summary>podman shows a plugin's standard error to its user.</summary>
    private static void Warn(string text) => Console.Error.WriteLine($"overlaynet: warning: {text}");

    private static async Task<Network> CheckAsync(ApiClient api, NetworkCreateRequest wanted, CancellationToken cancellation)
    {
        var json = OverlayNetJson.Default;
        try
        {
            return await api.CallAsync(DaemonApi.CheckAttach, wanted, cancellation);
        }
        catch (CommandFailure e) when (e.IsUnknownRoute)
        {
            // The daemon has not been restarted since the upgrade.
            var network = await api.CallAsync(NetworksApi.Show.For(wanted.Name), cancellation);
            return NetworkMatch.Mismatch(wanted, network) is { } error
                ? throw new CommandFailure(ExitCodes.BadInput, error.Message, error.Remedy)
                : network;
        }
    }

    private static async Task<AttachResponse> AttachAsync(ApiClient api, AttachRequest request, CancellationToken cancellation)
    {
        var json = OverlayNetJson.Default;
        try
        {
            return await api.CallAsync(DaemonApi.Attach, request, cancellation);
        }
        catch (CommandFailure e) when (e.Code == "unknown-field" && request.Container is { } container)
        {
            // The daemon has not been restarted since the upgrade, and gets the request that its own release would send.
            foreach (var port in HostPorts.Entries(request.Labels))
                Warn($"port {port} is not published until the upgraded overlaynetd is restarted");
            var name = DnsLabel.From(container.Name ?? container.Id);
            return await AttachAsync(api, request with { Container = null, Name = name, Aliases = [.. container.Aliases!] }, cancellation);
        }
    }

    private static CliCommand Verb(Shell shell, string name, string description, bool withNetns,
        Func<ApiClient, JsonObject, string, CancellationToken, Task<JsonObject?>> act)
    {
        var netns = new Argument<string>("NETNS") { Description = "Path of the container's network namespace." };
        var command = new CliCommand(name, description, $"netavark {name}{(withNetns ? " /run/netns/web1" : "")} < request.json");
        if (withNetns)
            command.Arguments.Add(netns);
        command.SetAction(async (parsed, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            try
            {
                var input = NetavarkPlugin.Parse(await Console.In.ReadToEndAsync(cancellation));
                if (name == "setup" && !IsRootless)
                    DaemonCall.WaitForDaemon(parsed.GetValue(shell.Socket)!);
                using var api = shell.Connect(parsed);
                if (await act(api, input, withNetns ? parsed.GetValue(netns)! : "", cancellation) is { } answer)
                    output.WriteLine(answer.ToJsonString());
                return ExitCodes.Ok;
            }
            catch (Exception e) when (e is CommandFailure or DaemonUnreachable)
            {
                var remedy = e is CommandFailure { Remedy: { Length: > 0 } what } ? $"; {what}" : "";
                output.WriteLine(new JsonObject { ["error"] = $"overlaynet: {e.Message}{remedy}" }.ToJsonString());
                return ExitCodes.Failed;
            }
        });
        return command;
    }
}
