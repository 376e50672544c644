using System.CommandLine;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet init</c>: the first node of a cluster.</summary>
internal static class InitCommand
{
    public static Command Create(Shell shell)
    {
        var address = Inputs.Address("--address",
            "IP address that other nodes use to reach this node. Default: the node.address setting, or the source address of the default " +
                "route.");
        var advertised = AdvertiseOption();
        var name = Inputs.Text("--name",
            "Name of this node (a single DNS label). Default: the node.name setting, or the host name.", "NAME");
        var dc = Inputs.Text("--dc",
            "Name of this cluster's data centre (a single DNS label). Default: the node.dc setting, or dc1.", "NAME");
        dc.Aliases.Add("--dc-name");
        var domain = Inputs.Text("--domain",
            "DNS domain of the cluster. Default: the cluster.domain setting, or overlay.internal.", "DOMAIN");
        var port = Inputs.Number("--port", 1, 65535,
            "TCP port that other nodes use to reach this node's API; must match the daemon's listen.port setting. Default: " +
                $"{Defaults.Init.ApiPort}.", "PORT");
        var provisioning = new ProvisioningFlags("any external etcd");
        var command = new CliCommand("init", "Create a new cluster with this node as its first manager.", "init --address 192.0.2.1",
            "init --address 192.0.2.1 --dc-name fra --domain corp.internal", "init --if-needed --wait")
        {
            address, advertised, name, dc, domain, port, provisioning.IfNeeded, provisioning.Wait, provisioning.Timeout,
        };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var request = new InitRequest
            {
                Address = parsed.GetValue(address) is { } given ? IPAddress.Parse(given) : null,
                AdvertiseAddress = parsed.GetValue(advertised) is { } outer ? IPAddress.Parse(outer) : null,
                NodeName = parsed.GetValue(name),
                Dc = parsed.GetValue(dc),
                ClusterDomain = parsed.GetValue(domain),
                ApiPort = parsed.GetValue(port) ?? Defaults.Init.ApiPort,
                IfNeeded = parsed.GetValue(provisioning.IfNeeded),
            };
            var body = await provisioning.SendAsync(parsed, api,
                () => api.SendAsync(DaemonApi.Init, request, cancellation), cancellation);
            var output = parsed.InvocationConfiguration.Output;
            var status = ApiClient.Parse(body, OverlayNetJson.Default.StatusReport);
            AddressNotice.Write(shell.WantsJson(parsed) ? TextWriter.Null : output, parsed.InvocationConfiguration.Error, status);
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, body);
                return;
            }
            if (status.Changed == false)
            {
                output.WriteLine(JoinCommand.Unchanged(status));
                return;
            }
            output.WriteLine($"Cluster {status.ClusterId} initialised; node {status.NodeName} ({status.NodeId}) is its manager.");
            output.WriteLine("To add a node, print the join command on this manager with: overlaynet token show worker");
        });
        return command;
    }

    public static Option<string?> AdvertiseOption() => Inputs.Address("--advertise-address",
        "Public IP address that a 1:1 NAT translates to --address; other nodes use it instead. " +
            "Default: the node.advertiseAddress setting.");
}
