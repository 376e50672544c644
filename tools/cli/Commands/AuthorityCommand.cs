using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet ca</c>: the cluster's own certificate authority.</summary>
internal static class AuthorityCommand
{
    private static readonly TimeSpan Look = TimeSpan.FromMilliseconds(500);

    public static Command Create(Shell shell) => new CliCommand("ca",
        "Manage the certificate authority (CA) that signs node certificates.", "ca show", "ca rotate")
    {
        Show(shell), Rotate(shell),
    };

    private static CliCommand Show(Shell shell)
    {
        var command = new CliCommand("show", "Show the cluster's CA and the progress of a CA rotation.", "ca show");
        shell.Read(command, _ => ClusterApi.AuthorityRotation, (parsed, body) => Print(parsed, body));
        return command;
    }

    private static CliCommand Rotate(Shell shell)
    {
        var wait = new Option<bool>("--wait")
        {
            Description = "Wait until every node has a certificate from the new CA and the old CA is no longer trusted."
        };
        var command = new CliCommand("rotate",
            "Replace the cluster's CA without downtime and renew all node certificates. The join tokens change.",
            "ca rotate --wait") { wait };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var body = await api.SendAsync(ClusterApi.RotateAuthority, cancellation);
            while (parsed.GetValue(wait) && ApiClient.Parse(body, OverlayNetJson.Default.AuthorityReport).Phase != "stable")
            {
                await Task.Delay(Look, cancellation);
                body = await api.SendAsync(ClusterApi.AuthorityRotation, cancellation);
            }
            if (shell.WantsJson(parsed))
                Shell.WriteJson(parsed.InvocationConfiguration.Output, body);
            else
                Print(parsed, body);
            parsed.InvocationConfiguration.Error.WriteLine("overlaynet: each manager takes a new backup once the new CA signs; " +
                "copy it off the host, because older backups have the old CA");
        });
        return command;
    }

    private static void Print(ParseResult parsed, byte[] body)
    {
        var output = parsed.InvocationConfiguration.Output;
        var report = ApiClient.Parse(body, OverlayNetJson.Default.AuthorityReport);
        output.WriteLine($"CA {report.Signer} signs node certificates and is valid until {report.SignerExpiresAt:u}");
        foreach (var trusted in report.Trusted.Where(ca => ca != report.Signer))
            output.WriteLine($"CA {trusted} is also trusted by the nodes, but does not sign new certificates");
        output.WriteLine(report.Phase switch
        {
            "trusting" => $"CA rotation, phase 1 of 2: nodes are adding the new CA to their trusted CAs; waiting for: {Names(report)}",
            "renewing" => $"CA rotation, phase 2 of 2: nodes are getting certificates from the new CA; waiting for: {Names(report)}",
            _ => "No CA rotation is in progress",
        });
    }

    private static string Names(AuthorityReport report) =>
        report.WaitsFor.Count > 0 ? string.Join(", ", report.WaitsFor) : "no nodes (this phase is about to finish)";
}
