using System.CommandLine;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Tools.Capture;
using OverlayNet.Tools.Capture.Filters;
using OverlayNet.Tools.Capture.Selections;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet capture</c>: packets by object, decoded, with what they show; live or from files.</summary>
internal static class CaptureCommand
{
    private const int MinSnap = 64;
    private const string NoTarget = "Default: all VXLAN and VRRP traffic.";

    public static Command Create(Shell shell)
    {
        var service = Objects.ReferenceOption("--service",
            $"Capture the traffic of this service, at its service VIP, its published ports and all its backends. {NoTarget}",
                ServicesApi.List, shell);
        var endpoint = Objects.ReferenceOption("--endpoint", $"Capture the traffic of this endpoint. {NoTarget}", EndpointsApi.List, shell);
        var network = Objects.ReferenceOption("--network",
            $"Capture this network's traffic at containers, VXLAN device, uplink and underlay. {NoTarget}", NetworksApi.List,
            shell);
        var node = Objects.ReferenceOption("--node",
            $"Capture underlay (host network) traffic to and from this node. {NoTarget}", NodesApi.List, shell);
        var vip = Inputs.Address("--vip",
            $"Capture the traffic of this service VIP or floating VIP, including ARP, IPv6 neighbour discovery and VRRP. {NoTarget}");
        var on = Inputs.Texts("--on",
            "Capture on this node, or on 'all' nodes, and merge the packets by time. Must run on a manager. Default: the local node.",
            "NODE");
        on.CompletionSources.Add(context => Objects.Names(context, NodesApi.List, shell));
        var nodeLimit = Inputs.Number("--node-limit", 1, 4096,
            "With --on, the maximum amount of captured data that each remote node sends, in megabytes. Default: 256.",
            "MB");
        var withoutApi = new Option<bool>("--without-api")
        {
            Description = "Exclude API traffic between OverlayNet daemons from the capture.",
        };
        var filter = Inputs.Text("--filter",
            "Capture only packets that match this tcpdump filter expression (see pcap-filter(7)). It applies to the packet inside " +
                "VXLAN. Default: no filter.", "EXPRESSION");
        var wait = new Option<bool>("--wait")
        {
            Description = "Start even if the network is not set up on this node, and capture it once it is.",
        };
        var read = Inputs.Texts("--read",
            "Read packets from a pcap or pcapng file, optionally gzipped, or from standard input ('-'). Several files are merged by " +
                "time. Default: capture live.", "FILE", "-r");
        var write = Inputs.Text("--write", "Write the packets to this pcapng file, or to standard output ('-'). Default: no file.", "FILE");
        write.Aliases.Add("-w");
        var count = Inputs.Number("--count", 1, int.MaxValue, "Stop after this many packets. Default: no limit.", "N");
        count.Aliases.Add("-c");
        var duration = new DurationOption("--duration", new("100ms", "1d"),
            "Stop after this long. Default: run until interrupted (at most one hour on remote nodes).");
        var snap = Inputs.Number("--snap", MinSnap, ClassicFilter.MaxSnapLength,
            $"Maximum number of bytes to capture from each packet (snapshot length). Default: {ClassicFilter.MaxSnapLength}.", "BYTES");
        var size = Inputs.Number("--file-size", 1, 1_000_000,
            "With --write, start a new file after this many megabytes. Default: a single file.", "MB");
        var files = Inputs.Number("--files", 2, 1000,
            "With --file-size, keep this many files and overwrite the oldest. Default: keep all files.", "N");
        var quiet = new Option<bool>("--quiet", "-q") { Description = "Print only the final analysis, not a line for each packet." };
        var state = StatusCommand.StateOption();
        var command = new CliCommand(
            "capture",
            "Capture, decode and analyse the packets of a service, endpoint, network, node or floating VIP. Exits with code 1 if the " +
                "analysis finds an error.",
            "capture --service web", "capture --service web --on all --write web.pcapng",
            "capture --endpoint web1 --duration 10 --write web1.pcapng", "capture --vip 192.0.2.100",
            "capture --read node1.pcapng --read node2.pcapng",
            "capture --network app --filter 'tcp port 80' --file-size 100 --files 10 -w ring.pcapng")
        { service, endpoint, network, node, vip, on, nodeLimit, withoutApi, filter, wait, read, write, count, duration, snap, size, files,
            quiet, state };
        command.Validators.Add(result =>
        {
            var targets = new Option[] { service, endpoint, network, node, vip }.Count(
                option => result.GetResult(option) is { Implicit: false });
            if (targets > 1)
                result.AddError(Inputs.Complaint("more than one capture target is given",
                    "use only one of --service, --endpoint, --network, --node and --vip; narrow the capture with --filter"));
            if (targets > 0 && result.GetResult(read) is { Implicit: false })
                result.AddError(
                    Inputs.Complaint(
                        "--read cannot be used with --service, --endpoint, --network, --node or --vip",
                        "use --filter to select packets from a file"));
            if (result.GetResult(on) is { Implicit: false } && result.GetResult(read) is { Implicit: false })
                result.AddError(Inputs.Complaint("--read and --on cannot be used together",
                    "copy the capture files to this host and give each with --read"));
            if (result.GetResult(wait) is { Implicit: false } && result.GetResult(read) is { Implicit: false })
                result.AddError(Inputs.Complaint("--read and --wait cannot be used together", "leave out --wait"));
            if (result.GetValue(nodeLimit) is not null && result.GetResult(on) is null or { Implicit: true })
                result.AddError(Inputs.Complaint("--node-limit is given without --on", "name the nodes with --on"));
            if (result.GetValue(files) is not null && result.GetValue(size) is null)
                result.AddError(Inputs.Complaint("--files is given without --file-size",
                    "set the size of each file in megabytes, such as --file-size 100"));
            if (result.GetValue(size) is not null && FileOf(result.GetValue(write)) is null or "-")
                result.AddError(Inputs.Complaint("--file-size is given without a file to write", "give an output file with --write"));
        });
        command.SetAction(async (parsed, cancellation) =>
        {
            var options = new CaptureOptions
            {
                Write = FileOf(parsed.GetValue(write)),
                MaxPackets = parsed.GetValue(count),
                Duration = duration.ValueIn(parsed),
                SnapLength = parsed.GetValue(snap) ?? ClassicFilter.MaxSnapLength,
                FileBytes = parsed.GetValue(size) * 1_000_000L,
                Files = parsed.GetValue(files),
                Lines = !parsed.GetValue(quiet),
                Json = shell.WantsJson(parsed),
            };
            var target = new CaptureTarget
            {
                Service = parsed.GetValue(service),
                Endpoint = parsed.GetValue(endpoint),
                Network = parsed.GetValue(network),
                Node = parsed.GetValue(node),
                Vip = parsed.GetValue(vip) is { } address ? IPAddress.Parse(address) : null,
            };
            var request = new CaptureRequest(target, parsed.GetValue(filter), parsed.GetValue(read) ?? [], parsed.GetValue(on) ?? [])
            {
                NodeMegabytes = parsed.GetValue(nodeLimit),
                WithoutApi = parsed.GetValue(withoutApi),
                Waits = parsed.GetValue(wait),
            };
            using var api = shell.Connect(parsed);
            return await new CaptureRun(api, options, () => ReadDisk(parsed.GetValue(state)!))
                .RunAsync(request, parsed.InvocationConfiguration.Output, parsed.InvocationConfiguration.Error, cancellation);
        });
        return command;
    }

    private static string? FileOf(string? path) => path is "/dev/stdout" or "/dev/fd/1" or "/proc/self/fd/1" ? "-" : path;

    private static (string? NodeId, RegistrySnapshot? Snapshot) ReadDisk(string state)
    {
        var found = Offline.KernelAndDisk.Look(state);
        return (found.NodeId, found.Snapshot);
    }
}
