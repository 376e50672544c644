using System.CommandLine;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Kernel;
using OverlayNet.Tools.Api;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Parsing;

namespace OverlayNet.Tools.Commands;

/// <summary><c>overlaynet attach</c>: a network namespace becomes a network's endpoint.</summary>
internal static class AttachCommand
{
    public static Command Create(Shell shell)
    {
        var options = new AttachOptions(shell);
        var netns = NamespaceOption("Network namespace to attach: a name in /run/netns, or a path. Required unless --pid is given.");
        var pid = Inputs.Number("--pid", 1, int.MaxValue,
            "Attach the network namespace of the process with this ID. Required unless --netns is given.", "PID");
        var resolv = new Option<bool>("--resolv-conf")
        {
            Description = "Write /etc/netns/NAME/resolv.conf, so that programs started with 'ip netns exec NAME' use the network's DNS " +
                "server."
        };
        var command = new CliCommand(
            "attach", "Attach a network namespace on this node to an overlay network.",
            "attach --network app --service web --netns web1", "attach --network app --netns /proc/4242/ns/net --ip 10.10.0.50 --alias db")
        {
            netns, pid, resolv,
        };
        options.AddTo(command);
        command.Validators.Add(result =>
        {
            if (result.GetResult(netns) is null == result.GetResult(pid) is null)
                result.AddError(Inputs.Complaint("exactly one network namespace must be given",
                    "give either --netns NAME|PATH or --pid PID"));
        });
        shell.Action(command, async (parsed, api, cancellation) =>
        {
            var path = parsed.GetValue(pid) is { } id ? ProcessTable.NetnsPath(id) : PathOf(parsed.GetValue(netns)!);
            var body = await api.SendAsync(DaemonApi.Attach, options.Request(parsed, path, parsed.GetValue(resolv)), cancellation);
            var output = parsed.InvocationConfiguration.Output;
            if (shell.WantsJson(parsed))
            {
                Shell.WriteJson(output, body);
                return;
            }
            var answer = ApiClient.Parse(body, OverlayNetJson.Default.AttachResponse);
            output.WriteLine($"{answer.Endpoint.Name} ({Text.ShortId(answer.Endpoint.Id)}) is attached to " +
                $"network {answer.Network.Name}: {Text.Join(answer.Endpoint.Address4, answer.Endpoint.Address6)}; " +
                $"DNS server {Text.Join([.. answer.Dns])}; MTU {Text.Number(answer.Mtu)}");
        });
        return command;
    }

    public static Option<string?> NamespaceOption(string description)
    {
        var option = Inputs.Text("--netns", description, "NAME|PATH");
        option.CompletionSources.Add(
            _ => Directory.Exists(NamedNamespaces.Directory)
                ? Directory.EnumerateFiles(NamedNamespaces.Directory).Select(path => Path.GetFileName(path))
                : []);
        return option;
    }

    /// <summary>A bare name is one that <c>ip netns</c> made.</summary>
    public static string PathOf(string netns) => netns.Contains('/') ? Path.GetFullPath(netns) : NamedNamespaces.PathOf(netns);
}

/// <summary>What attach and run have in common.</summary>
internal sealed class AttachOptions
{
    private readonly Option<string?> _network, _name, _ip, _ip6, _mac, _interface;
    private readonly Option<string[]> _services, _aliases, _groups, _labels;
    private readonly Option<int?> _weight;
    private readonly SpecFlags _health = new(
        HealthOptions.For("Health check for this endpoint, overriding the service's check").Select(option => option with
        {
            Default = option.Flag == "--health" ? "the service's check" : $"as in the service's check, or {option.Default} with --health",
        }), update: false);

    public AttachOptions(Shell shell)
    {
        _network = Objects.ReferenceOption("--network", "Network to attach to.", NetworksApi.List, shell);
        _network.Required = true;
        _services = Objects.ReferencesOption("--service",
            "Add the endpoint as a backend of this service. Default: none.", ServicesApi.List, shell);
        _name = Inputs.Text("--name", "Name of the endpoint. Default: derived from the name of the network namespace.", "NAME");
        _ip = Inputs.Address("--ip",
            "IPv4 address of the endpoint. Default: the next free address in the subnet.", System.Net.Sockets.AddressFamily.InterNetwork);
        _ip6 = Inputs.Address("--ip6",
            "IPv6 address of the endpoint. Default: the next free address in the subnet.", System.Net.Sockets.AddressFamily.InterNetworkV6);
        _mac = Inputs.Text("--mac", "MAC address of the endpoint. Default: derived from the IP address.", "MAC");
        _aliases = Inputs.Texts("--alias", "Additional DNS name for the endpoint. Default: none.", "NAME");
        _weight = Inputs.Number("--weight", 0, 65535,
            "Load-balancing weight relative to the service's other backends; 0 means no new connections. Default: " +
                $"{Defaults.Endpoint.Weight}.", "WEIGHT");
        _interface = Inputs.Text("--interface",
            $"Name of the interface to create inside the namespace. Default: {Defaults.Endpoint.Interface}.", "NAME");
        _groups = Inputs.Texts("--group", "Group by which policy rules know the endpoint, besides its services. Default: none.", "NAME");
        _labels = Inputs.Labels();
    }

    public void AddTo(Command command)
    {
        foreach (var option in (Option[])[_network, _services, _name, _ip, _ip6, _mac, _aliases, _weight, _interface, _groups, _labels])
            command.Options.Add(option);
        _health.AddTo(command);
    }

    public AttachRequest Request(ParseResult parsed, string netnsPath, bool writeResolvConf) => new()
    {
        Network = parsed.GetValue(_network)!,
        Service = parsed.GetValue(_services) is { Length: > 0 } services ? string.Join(',', services) : null,
        Netns = netnsPath,
        Name = parsed.GetValue(_name),
        Ip = parsed.GetValue(_ip),
        Ip6 = parsed.GetValue(_ip6),
        Mac = parsed.GetValue(_mac),
        Aliases = parsed.GetValue(_aliases) is { Length: > 0 } aliases ? [.. aliases] : null,
        Weight = parsed.GetValue(_weight),
        Health = _health.Fill(new ServiceUpdateRequest(), parsed).Health,
        Interface = parsed.GetValue(_interface),
        WriteResolvConf = writeResolvConf,
        Labels = Inputs.LabelsOf(parsed.GetValue(_groups) is [_, ..] groups
            ? [.. parsed.GetValue(_labels) ?? [], $"{PolicyNames.GroupLabel}={string.Join(',', groups)}"]
            : parsed.GetValue(_labels)),
    };
}
