using System.CommandLine;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet join</c>: this node becomes a member of a cluster.</summary>
internal static class JoinCommand
{
    public static Command Create(Shell shell)
    {
        var token = new Option<string>("--token")
        {
            Description = "Join token, as printed by 'overlaynet token show' on a manager.",
            HelpName = "TOKEN",
            Required = true,
        };
        var host = new Argument<string>("HOST")
        {
            Description = $"Address or host name of a manager. Append :PORT if the port is not {Defaults.Init.ApiPort}; put an IPv6 " +
                "address in brackets."
        };
        var address = Inputs.Address("--address",
            "IP address that other nodes use to reach this node. Default: the node.address setting, or the local address used to reach " +
                "the manager.");
        var name = Inputs.Text("--name",
            "Name of this node (a single DNS label). Default: the node.name setting, or the host name.", "NAME");
        var witness = new Option<bool>("--witness")
        {
            Description = "Join as a manager that only votes, and carries no containers, published ports or floating VIPs. Needs a " +
                "manager token and etcd. Like any manager, a witness holds the cluster's CA key.",
        };
        var command = new CliCommand("join",
            "Join this host to an existing cluster. A member gets a new certificate and new manager addresses, and keeps its containers.",
            "join --token ONTKN-… 192.0.2.1",
            "join --token ONTKN-… --address 192.0.2.2 '[2001:db8::1]:7373'", "join --witness --token ONTKN-… 192.0.2.1")
        {
            token, address, name, witness, host,
        };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.PostAsync("/v1/cluster/join", new JoinClusterRequest
            {
                Token = parsed.GetValue(token)!,
                Host = parsed.GetValue(host)!,
                Address = parsed.GetValue(address) is { } given ? IPAddress.Parse(given) : null,
                NodeName = parsed.GetValue(name),
                Witness = parsed.GetValue(witness),
            }, OverlayNetJson.Default.JoinClusterRequest, cancellation);
            var output = parsed.InvocationConfiguration.Output;
            var status = ApiClient.Parse(body, OverlayNetJson.Default.StatusReport);
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, body);
            else
                output.WriteLine($"Node {status.NodeName} ({status.NodeId}) joined cluster {status.ClusterId} as " +
                    $"a {Text.Role(status.Role ?? NodeRole.Worker, status.Witness || parsed.GetValue(witness))}.");
            if (parsed.GetValue(witness))
                WarnOfWitness(parsed.InvocationConfiguration.Error, status);
        });
        return command;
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
            var left = await api.PostAsync(parsed.GetValue(force) ? "/v1/leave?force=true" : "/v1/leave", cancellation);
            parsed.InvocationConfiguration.Output.WriteLine("Node left the cluster.");
            if (left.Length == 0)
                return;
            var rest = ApiClient.Parse(left, OverlayNetJson.Default.ErrorBody);
            parsed.InvocationConfiguration.Error.WriteLine($"overlaynet: {rest.Message}\nremedy: {rest.Remedy}");
        });
        return command;
    }
}
