using System.Text.Json.Nodes;
using OverlayNet.RuntimeTests.Cni;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;

namespace OverlayNet.RuntimeTests.Conformance;

/// <summary>A container on the network 'app', driven through one runtime's own protocol. Disposing it detaches it.</summary>
public abstract class Workload(ClusterNode node, string name) : IDisposable
{
    public ClusterNode Node => node;
    public string Name => name;
    public string? Alias { get; set; }
    public string? Service { get; set; }

    /// <returns>The runtime's error; null on success.</returns>
    public abstract string? Attach();

    /// <summary>Leaves the container's namespace in place, so that only the runtime's call can remove the endpoint.</summary>
    public abstract void Detach();

    /// <summary>The output of <c>ip link</c> in the container.</summary>
    public abstract string Links();

    public void Dispose()
    {
        GC.SuppressFinalize(this);
        Remove();
    }

    protected virtual void Remove() => Detach();

    protected static string[] Option(string flag, string? value) => value is null ? [] : [flag, value];
}

public sealed class DockerWorkload(DockerHost host, string name) : Workload(host.Node, name)
{
    private bool _runs;

    public override string? Attach()
    {
        var result = _runs
            ? host.TryRun(["network", "connect", .. Option("--alias", Alias), "app", Name])
            : host.TryRun(["run", "-d", "--name", Name, "--network", "app", .. Option("--network-alias", Alias),
                .. Option("--label", Service is null ? null : $"overlaynet.service={Service}"), Images.Busybox, "sleep", "600"]);
        _runs = true;
        return result.Code == 0 ? null : result.Error;
    }

    public override void Detach() => host.Run("network", "disconnect", "app", Name);

    public override string Links() => host.Exec(Name, "ip", "link").Succeeded().Output;

    protected override void Remove() => host.TryRun("rm", "-f", Name);
}

/// <summary>The runtimes that hand over a namespace.</summary>
public abstract class NamespaceWorkload(Container container, string name) : Workload(container.Node, name)
{
    protected string Id { get; } = container.Name;
    public string Netns { get; set; } = container.NetnsPath;

    public override string Links() => container.Exec("ip", "link").Succeeded().Output;
}

public sealed class CniWorkload(Container container, string name) : NamespaceWorkload(container, name)
{
    public override string? Attach() => Call("ADD") is { ExitCode: not 0 } answer ? answer.Message : null;

    public override void Detach() => Call("DEL").Succeeded();

    private CniAnswer Call(string command) => CniPlugin.Call(command, new JsonObject
    {
        ["cniVersion"] = "1.1.0",
        ["name"] = "app",
        ["socket"] = Node.Socket,
        ["service"] = Service,
        ["runtimeConfig"] = new JsonObject { ["aliases"] = Alias is null ? null : new JsonArray(Alias) },
    }.ToJsonString(), Id, Netns, "eth0", $"K8S_POD_NAME={Name}");
}

public sealed class NetavarkWorkload(Container container, string name) : NamespaceWorkload(container, name)
{
    public JsonNode? Ports { get; set; }
    public JsonNode? Addresses { get; set; }

    /// <summary>Calls the plugin as netavark does.</summary>
    public static CommandResult Plugin(string socket, string input, params string[] arguments) => Commands.Run("sh",
        ["-c", "printf %s \"$0\" | \"$@\"", input, Path.Combine(Tree.Out, "overlaynet"), "--socket", socket, "netavark", .. arguments]);

    public override string? Attach() => Call("setup") is { Code: not 0 } result ? (string)JsonNode.Parse(result.Output)!["error"]! : null;

    public override void Detach() => Call("teardown").Succeeded();

    private CommandResult Call(string verb) => Plugin(Node.Socket, new JsonObject
    {
        ["container_id"] = Id,
        ["container_name"] = Name,
        ["port_mappings"] = Ports?.DeepClone(),
        ["network"] = new JsonObject { ["name"] = "front", ["options"] = new JsonObject { ["network"] = "app", ["service"] = Service } },
        ["network_options"] = new JsonObject
        {
            ["interface_name"] = "eth0",
            ["aliases"] = Alias is null ? null : new JsonArray(Alias),
            ["static_ips"] = Addresses?.DeepClone(),
        },
    }.ToJsonString(), verb, Netns);
}

/// <summary><c>overlaynet attach</c>, which takes the name from the namespace's path.</summary>
public sealed class AttachWorkload : NamespaceWorkload
{
    public AttachWorkload(Container container, string name)
        : base(container, name)
    {
        // The nodes share /run/netns, so namespaces of the same name need directories of their own.
        var directory = Directory.CreateDirectory(Path.Combine(Node.Directory, Id));
        Netns = File.CreateSymbolicLink(Path.Combine(directory.FullName, name), container.NetnsPath).FullName;
    }

    public override string? Attach() => Node.TryCli(["attach", "--network", "app", "--netns", Netns,
        .. Option("--alias", Alias?.ToLowerInvariant()), .. Option("--service", Service)]) is { Code: not 0 } result ? result.Error : null;

    public override void Detach() => Node.Cli("detach", "--network", "app", "--netns", Netns);

    protected override void Remove() => Node.TryCli("detach", "--network", "app", "--netns", Netns);
}
