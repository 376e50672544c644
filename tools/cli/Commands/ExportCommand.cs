using System.CommandLine;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Files;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet export</c>: the cluster as a file that <c>apply</c> takes.</summary>
internal static class ExportCommand
{
    public static Command Create(Shell shell)
    {
        var schema = new Option<bool>("--schema") { Description = "Print the JSON Schema of cluster files instead, for use in editors." };
        var command = new CliCommand("export", "Print all networks, services and floating VIPs as a YAML file for 'overlaynet apply'.",
            "export > cluster.yaml", "export --schema > overlaynet.schema.json") { schema };
        command.SetAction(async (parsed, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            if (parsed.GetValue(schema))
            {
                Shell.WriteJson(
                    output, Encoding.UTF8.GetBytes(FileSchema.Of(FileSection.All(parsed.RootCommandResult.Command)).ToJsonString()));
                return ExitCodes.Ok;
            }
            using var api = shell.Connect(parsed);
            var body = await api.SendAsync(ClusterApi.Export, cancellation);
            if (shell.WantsJson(parsed))
                Shell.WriteJson(output, body);
            else
                ClusterFileWriter.Write(output, ApiClient.Parse(body, OverlayNetJson.Default.ApplyRequest).Objects);
            return ExitCodes.Ok;
        });
        return command;
    }
}
