using System.CommandLine;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Bundle;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Offline;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet bundle</c>: everything somebody else needs to see of this node, without what would let them in.</summary>
internal static class BundleCommand
{
    private const string Extension = ".tar.gz";

    public static Command Create(Shell shell)
    {
        var file = new Argument<string>("FILE") { Description = "Archive to create, such as node1.tar.gz. The file must not exist." };
        file.Validators.Add(result =>
        {
            if (result.Tokens is [var token] && !token.Value.EndsWith(Extension, StringComparison.Ordinal)
                && !token.Value.EndsWith(".tgz", StringComparison.Ordinal))
                result.AddError(Inputs.Complaint($"FILE '{token.Value}' does not end in {Extension} or .tgz",
                    "give an archive file name such as node1.tar.gz"));
        });
        var state = StatusCommand.StateOption();
        var command = new CliCommand(
            "bundle",
            "Write a support archive with this node's status, diagnostics, logs and kernel network state. Keys, tokens and the " +
                "credentials of health checks and programs are redacted. Works without the daemon.",
            "bundle node1.tar.gz", "bundle --state /var/lib/overlaynet /tmp/node1.tar.gz")
        { file, state };
        command.SetAction(async (parsed, cancellation) =>
        {
            var path = parsed.GetValue(file)!;
            if (File.Exists(path))
                throw new CommandFailure(ExitCodes.BadInput, $"FILE '{path}' already exists",
                    "choose another file name, or remove the existing file");
            var entries = await WriteAsync(shell, parsed, path, parsed.GetValue(state)!, cancellation);
            parsed.InvocationConfiguration.Output.WriteLine(
                $"{path}: {Text.Number(entries)} files archived; " +
                    "private keys, tokens and credentials are redacted, but host names and IP addresses are not");
            return ExitCodes.Ok;
        });
        return command;
    }

    private static async Task<int> WriteAsync(Shell shell, ParseResult parsed, string path, string state, CancellationToken cancellation)
    {
        using var node = await NodeView.OpenAsync(parsed.GetValue(shell.Socket)!, state, cancellation);
        var now = TimeProvider.System.GetUtcNow();
        var snapshot = node is null ? null : new RedactedSnapshot(node.Snapshot);
        using var bundle = new SupportBundle(path, $"overlaynet-{node?.Name ?? Environment.MachineName}", now, snapshot?.Credentials ?? []);
        bundle.Add("written.txt", $"{now:O} on {Environment.MachineName}\n{Environment.OSVersion}\n");
        var report = await DoctorCommand.ExamineAsync(shell, parsed, node?.State ?? state, fix: false, [], null, cancellation);
        bundle.Add("doctor.json", JsonSerializer.Serialize(report, OverlayNetJson.Default.DoctorReport));
        var status = node?.Status ?? KernelAndDisk.Look(node?.State ?? state).ToStatus(node?.Why ?? "the daemon does not answer");
        bundle.Add("status.json", JsonSerializer.Serialize(status, OverlayNetJson.Default.StatusReport));
        if (snapshot is not null)
            bundle.Add("snapshot.json", snapshot.Json);
        if (node?.Condition == DaemonCondition.Running)
            await AnswersAsync(shell, parsed, bundle, cancellation);
        else
            bundle.AddFile("events.ndjson", Path.Combine(node?.State ?? state, "events.ndjson"));
        if (node is not null)
            Namespaces(bundle, node);
        bundle.AddFile("config.yaml", "/etc/overlaynet/overlaynetd.yaml");
        bundle.AddOutput("host/uname.txt", null, Tool.Uname, "-a");
        bundle.AddFile("host/os-release.txt", "/etc/os-release");
        bundle.AddFile("host/resolv.conf", "/etc/resolv.conf");
        bundle.AddFile("host/modules.txt", "/proc/modules");
        bundle.AddOutput("host/memory.txt", null, Tool.Free, "-m");
        bundle.AddOutput(SupportBundle.LogFile, null, Tool.Journalctl, "-u", "overlaynetd", "-u", "overlaynet-keeper", "-n", "5000",
            "--no-pager", "-o", "short-iso-precise");
        return bundle.Entries;
    }

    private static async Task AnswersAsync(Shell shell, ParseResult parsed, SupportBundle bundle, CancellationToken cancellation)
    {
        using var api = shell.Connect(parsed);
        foreach (var (name, request) in new (string, ApiOperation)[] { ("events.ndjson", DaemonApi.Events), ("vips.json", VipsApi.Explain),
            ("dns-table.json", DnsApi.Table), ("dns-upstreams.json", DnsApi.Upstreams) })
        {
            try
            {
                bundle.Add(name, System.Text.Encoding.UTF8.GetString(await api.SendAsync(request, cancellation)));
            }
            catch (Exception e) when (e is DaemonUnreachable or CommandFailure)
            {
                bundle.Add($"{name}.missing", e.Message + "\n");
            }
        }
    }

    /// <summary>The host's, the networks' and the containers' own tables, as the usual tools print them.</summary>
    private static void Namespaces(SupportBundle bundle, NodeView node)
    {
        Tables(bundle, "host", node.Host);
        foreach (var network in node.Networks)
            Tables(bundle, $"network-{network.Name}", NamedNamespaces.PathOf(ObjectNames.Netns(node.NodeId, network)));
        foreach (var endpoint in node.Snapshot.Endpoints.Where(
            endpoint => endpoint is { Kind: EndpointKind.Container, Netns.Length: > 0 } && endpoint.NodeId == node.NodeId))
            Tables(bundle, $"endpoint-{endpoint.Name}", endpoint.Netns);
    }

    private static void Tables(SupportBundle bundle, string name, string path)
    {
        try
        {
            using var netns = NamespaceReading.Open(path);
            Tables(bundle, name, netns);
        }
        catch (KernelException e)
        {
            bundle.Add($"{name}/missing.txt", e.Message + "\n");
        }
    }

    private static void Tables(SupportBundle bundle, string name, NetworkNamespace netns)
    {
        bundle.AddOutput($"{name}/links.json", netns, Tool.Ip, "-j", "-d", "-s", "link", "show");
        bundle.AddOutput($"{name}/addresses.json", netns, Tool.Ip, "-j", "address", "show");
        bundle.AddOutput($"{name}/routes.json", netns, Tool.Ip, "-j", "route", "show", "table", "all");
        bundle.AddOutput($"{name}/routes6.json", netns, Tool.Ip, "-j", "-6", "route", "show", "table", "all");
        bundle.AddOutput($"{name}/neighbours.json", netns, Tool.Ip, "-j", "neigh", "show");
        bundle.AddOutput($"{name}/fdb.json", netns, Tool.Bridge, "-j", "fdb", "show");
        bundle.AddOutput($"{name}/rules.json", netns, Tool.Nft, "-j", "list", "ruleset");
        bundle.AddOutput($"{name}/sockets.txt", netns, Tool.Ss, "-tuna");
    }
}
