using System.CommandLine;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet join</c>: this node becomes a member of a cluster.</summary>
internal static class JoinCommand
{
    public static Command Create(Shell shell)
    {
        var token = Inputs.Text("--token",
            "Join token, as printed by 'overlaynet token show' on a manager. Default: the join.token or join.tokenFile setting.", "TOKEN");
        var tokenFile = Inputs.Text("--token-file",
            "Read the join token from this file, or - for standard input, which keeps it out of the process list. Default: none.", "FILE");
        var host = new Argument<string?>("HOST")
        {
            Arity = ArgumentArity.ZeroOrOne,
            Description = $"Address or host name of a manager. Append :PORT if the port is not {Defaults.Init.ApiPort}; put an IPv6 " +
                "address in brackets. Default: the managers setting.",
        };
        var address = Inputs.Address("--address",
            "IP address that other nodes use to reach this node. Default: the node.address setting, or the local address used to reach " +
                "the manager.");
        var advertised = InitCommand.AdvertiseOption();
        var name = Inputs.Text("--name",
            "Name of this node (a single DNS label). Default: the node.name setting, or the host name.", "NAME");
        var witness = new Option<bool>("--witness")
        {
            Description = "Join as a manager that only votes, and carries no containers, published ports or floating VIPs. Needs a " +
                "manager token and etcd. Like any manager, a witness holds the cluster's CA key.",
        };
        var provisioning = new ProvisioningFlags("a manager");
        var command = new CliCommand("join",
            "Join this host to an existing cluster. A member gets a new certificate and new manager addresses, and keeps its containers.",
            "join --token ONTKN-… 192.0.2.1",
            "join --token ONTKN-… --address 192.0.2.2 '[2001:db8::1]:7373'", "join --witness --token ONTKN-… 192.0.2.1",
            "join --if-needed --wait --token-file /etc/overlaynet/join-token 192.0.2.1")
        {
            token, tokenFile, address, advertised, name, witness, provisioning.IfNeeded, provisioning.Wait, provisioning.Timeout, host,
        };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var request = new JoinClusterRequest
            {
                Token = ReadToken(parsed.GetValue(token), parsed.GetValue(tokenFile)),
                Host = parsed.GetValue(host),
                Address = parsed.GetValue(address) is { } given ? IPAddress.Parse(given) : null,
                AdvertiseAddress = parsed.GetValue(advertised) is { } outer ? IPAddress.Parse(outer) : null,
                NodeName = parsed.GetValue(name),
                Witness = parsed.GetValue(witness),
                IfNeeded = parsed.GetValue(provisioning.IfNeeded),
            };
            // The daemon tries each configured manager in turn.
            if (request.Host is null)
                api.WithLongTimeout();
            var body = await provisioning.SendAsync(parsed, api,
                () => api.SendAsync(DaemonApi.Join, request, cancellation), cancellation);
            var output = parsed.InvocationConfiguration.Output;
            var status = ApiClient.Parse(body, OverlayNetJson.Default.StatusReport);
            AddressNotice.Write(shell.WantsJson(parsed) ? TextWriter.Null : output, parsed.InvocationConfiguration.Error,
                status with { Witness = status.Witness || request.Witness });
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, body);
            else if (status.Changed == false)
                output.WriteLine(Unchanged(status));
            else
                output.WriteLine($"Node {status.NodeName} ({status.NodeId}) joined cluster {status.ClusterId} as " +
                    $"a {Text.Role(status.Role ?? NodeRole.Worker, status.Witness || parsed.GetValue(witness))}.");
            if (status.Warning is { } warning)
                parsed.InvocationConfiguration.Error.WriteLine($"overlaynet: warning: {warning.Message}\nremedy: {warning.Remedy}");
            if (parsed.GetValue(witness) && status.Changed != false)
                WarnOfWitness(parsed.InvocationConfiguration.Error, status);
        });
        return command;
    }

    public static string Unchanged(StatusReport status) => $"Node {status.NodeName} ({status.NodeId}) is already a " +
        $"{Text.Role(status.Role ?? NodeRole.Worker, status.Witness)} of cluster {status.ClusterId}; nothing changed.";

    private static string? ReadToken(string? token, string? file)
    {
        if (file is null)
            return token;
        if (token is not null)
            throw new CommandFailure(ExitCodes.BadInput, "--token and --token-file cannot be combined", "give one of the two");
        return (file == TextFile.StandardInput || File.Exists(file))
            && TextFile.Read(file, InputLimit.ConfigurationBytes).Trim() is { Length: > 0 } text ? text
            : throw new CommandFailure(ExitCodes.BadInput, $"--token-file '{file}': the file is missing or empty",
                "give a file with the token that 'overlaynet token show --quiet worker' prints on a manager");
    }

    private static void WarnOfWitness(TextWriter error, StatusReport status)
    {
        error.WriteLine("overlaynet: warning: like any manager, this witness holds the cluster's CA key; protect the host accordingly");
        if (status.Nodes.Count(node => node.Role == NodeRole.Manager) == 2)
            error.WriteLine("overlaynet: warning: the cluster now has two managers, and needs both of them\n" +
                "remedy: make the second host a manager too: overlaynet node promote NODE");
    }
}

/// <summary><c>overlaynet leave</c>.</summary>
internal static class LeaveCommand
{
    public static Command Create(Shell shell)
    {
        var force = new Option<bool>("--force", "-f")
        {
            Description = "Leave even if no manager answers, or if the cluster loses its last manager or its majority as a result.",
        };
        var command = new CliCommand("leave",
            "Leave the cluster. Containers on this host lose their overlay networks, so drain the node first.", "leave", "leave --force")
        {
            force,
        };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            byte[] left = [];
            await ManagerChanges.WhenReadyAsync(parsed, async () => left = await api.WithLongTimeout()
                .SendAsync(DaemonApi.Leave.With(("force", parsed.GetValue(force) ? "true" : null)), cancellation), cancellation);
            parsed.InvocationConfiguration.Output.WriteLine("Node left the cluster.");
            if (left.Length == 0)
                return;
            var rest = ApiClient.Parse(left, OverlayNetJson.Default.ErrorBody);
            parsed.InvocationConfiguration.Error.WriteLine($"overlaynet: {rest.Message}\nremedy: {rest.Remedy}");
        });
        return command;
    }
}
