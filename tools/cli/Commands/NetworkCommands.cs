using System.CommandLine;
using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet network</c>.</summary>
internal static class NetworkCommands
{
    public const string ListPath = "/v1/networks";

    public static Command Create(Shell shell) =>
        new CliCommand("network", "Manage overlay networks.", "network create --subnet 10.10.0.0/24 app", "network ls")
        {
            Make(shell),
            List(shell),
            Objects.Inspect(shell, "network", ListPath, "network inspect app"),
            Objects.Remove(shell, "network", ListPath, "Remove networks that have no endpoints or services.", "network rm app"),
            Prune(shell),
            Update(shell),
        };

    private static CliCommand Make(Shell shell)
    {
        var name = new Argument<string>("NAME") { Description = "Name of the network: a single DNS label, unique in the cluster." };
        var subnet = Inputs.Prefixes("--subnet",
            "Subnet of the network, at most one IPv4 and one IPv6. Default: the next free /24 in 10.96.0.0/12, unless an IPv6 subnet is " +
                "given.");
        var subnet6 = Inputs.Prefix("--subnet6",
            "IPv6 subnet of the network. Default: no IPv6.", System.Net.Sockets.AddressFamily.InterNetworkV6);
        var range = Inputs.Prefix("--ip-range", "Allocate IPv4 addresses only from this part of the subnet. Default: the whole subnet.",
            System.Net.Sockets.AddressFamily.InterNetwork);
        var gateway = Inputs.Address("--gateway",
            "IPv4 address of the network's gateway and DNS server. Default: the first address of the subnet.",
            System.Net.Sockets.AddressFamily.InterNetwork);
        var gateway6 = Inputs.Address("--gateway6",
            "IPv6 address of the network's gateway and DNS server. Default: the first address of the subnet.",
            System.Net.Sockets.AddressFamily.InterNetworkV6);
        var vni = Inputs.Number("--vni", 1, 16777215, "VXLAN network identifier. Default: the next free VNI, starting at 4096.", "VNI");
        var mtu = Inputs.Number("--mtu", 576, 65485,
            "MTU of the network, in bytes. Default: the host network's MTU minus the VXLAN (and WireGuard) overhead.",
            "BYTES");
        var isInternal = new Option<bool>("--internal")
        {
            Description = "Isolate the network from external networks: no default route and no outbound NAT.",
        };
        var encrypted = new Option<bool>("--encrypted") { Description = "Encrypt traffic between nodes with WireGuard." };
        var overlap = new Option<bool>("--allow-overlap")
        {
            Description = "Allow the subnet to overlap another overlay network's subnet. Overlapping a host route is never allowed."
        };
        var labels = Inputs.Labels();
        var command = new CliCommand("create", "Create an overlay network.", "network create app",
            "network create --subnet 10.10.0.0/24 --subnet6 fd00:10::/64 app", "network create --internal --mtu 1400 backend")
        {
            subnet, subnet6, range, gateway, gateway6, vni, mtu, isInternal, encrypted, overlap, labels, name,
        };
        command.Validators.Add(result =>
        {
            var given = result.GetResult(subnet)?.Tokens.Select(token => token.Value)
                .Concat(result.GetResult(subnet6)?.Tokens.Select(token => token.Value) ?? []).ToList() ?? [];
            foreach (var family in given.GroupBy(prefix => prefix.Contains(':')).Where(family => family.Count() > 1))
                result.AddError(Inputs.Complaint($"--subnet is given twice for one address family: {string.Join(" and ", family)}",
                    "give at most one IPv4 and one IPv6 subnet, or create a second network"));
        });
        shell.Creation(command, ListPath, parsed =>
        {
            var subnets = parsed.GetValue(subnet) ?? [];
            return new NetworkCreateRequest
            {
                Name = parsed.GetValue(name)!,
                Subnet = subnets.FirstOrDefault(prefix => !prefix.Contains(':')),
                Subnet6 = parsed.GetValue(subnet6) ?? subnets.FirstOrDefault(prefix => prefix.Contains(':')),
                IpRange = parsed.GetValue(range),
                Gateway = parsed.GetValue(gateway),
                Gateway6 = parsed.GetValue(gateway6),
                Vni = parsed.GetValue(vni),
                Mtu = parsed.GetValue(mtu) ?? 0,
                Internal = parsed.GetValue(isInternal),
                Encrypted = parsed.GetValue(encrypted),
                AllowOverlap = parsed.GetValue(overlap),
                Labels = Inputs.LabelsOf(parsed.GetValue(labels)),
            };
        }, OverlayNetJson.Default.NetworkCreateRequest, OverlayNetJson.Default.Network, network => network.Id);
        return command;
    }

    private static CliCommand Update(Shell shell)
    {
        var reference = Objects.Reference("NETWORK", "network", ListPath, shell);
        var encrypted = new Option<bool?>("--encrypted")
        {
            Description = "Encrypt traffic between nodes with WireGuard; --encrypted=false turns encryption off. Either change " +
                "interrupts traffic briefly.",
        };
        var command = new CliCommand("update",
            "Turn a network's encryption on or off.", "network update --encrypted app") { encrypted, reference };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var request = new NetworkUpdateRequest
            {
                Encrypted = parsed.GetValue(encrypted)
                    ?? throw new CommandFailure(ExitCodes.BadInput,
                        "no setting to change is given", "give --encrypted or --encrypted=false"),
            };
            var body = await api.PatchAsync(Objects.PathOf(ListPath, parsed.GetValue(reference)!, parsed, null), request,
                OverlayNetJson.Default.NetworkUpdateRequest, cancellation);
            shell.WriteId(parsed, body, OverlayNetJson.Default.Network, network => network.Id);
        });
        return command;
    }

    private static CliCommand List(Shell shell)
    {
        var options = new ListOptions(shell, "NETWORK ID", "NAME", "VNI", "SUBNETS", "GATEWAYS", "MTU", "INTERNAL", "AGE");
        var command = new CliCommand("ls", "List networks.", "network ls", "network ls --json",
            "network ls --format '{{.Name}} {{.Subnets}}'");
        options.AddTo(command);
        command.Aliases.Add("list");
        shell.Read(command, _ => ListPath, (parsed, body) =>
        {
            var list = options.List();
            foreach (var network in ApiClient.Parse(body, OverlayNetJson.Default.ListNetwork).OrderBy(network => network.Name,
                StringComparer.Ordinal))
            {
                list.Add(
                    network.Id, network.Name, Text.Number(network.Vni), Text.Or(Text.Join(network.Subnet4, network.Subnet6)),
                    Text.Or(Text.Join(network.Gateway4, network.Gateway6)),
                    network.Mtu == 0 ? "auto" : Text.Number(network.Mtu), network.Internal.ToString(CultureInfo.InvariantCulture)
                        .ToLowerInvariant(), Text.Age(network.CreatedAtUnixMs, DateTimeOffset.UtcNow));
            }
            options.Write(parsed, list);
        });
        return command;
    }

    private static CliCommand Prune(Shell shell)
    {
        var force = new Option<bool>("--force", "-f") { Description = "Do not ask for confirmation." };
        var command = new CliCommand("prune", "Remove all networks that have no endpoints or services.", "network prune --force") { force };
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var output = parsed.InvocationConfiguration.Output;
            if (!parsed.GetValue(force) && !Confirmed(output))
                return;
            var body = await api.PostAsync($"{ListPath}/prune", cancellation);
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, body);
                return;
            }
            foreach (var network in ApiClient.Parse(body, OverlayNetJson.Default.ListNetwork))
                output.WriteLine(network.Name);
        });
        return command;
    }

    private static bool Confirmed(TextWriter output)
    {
        output.Write("This removes all networks that have no endpoints or services. Continue? [y/N] ");
        return Console.In.ReadLine()?.Trim().ToLowerInvariant() is "y" or "yes";
    }
}
