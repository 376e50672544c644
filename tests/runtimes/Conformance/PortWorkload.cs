using System.Text.Json.Nodes;
using OverlayNet.Contracts;
using OverlayNet.RuntimeTests.Cni;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Conformance;

/// <summary>
/// A container with published ports, attached through the CNI or netavark plugin. It answers at TCP and UDP ports 80 and 81 with its
/// name, the port and the client's address.
/// </summary>
public sealed class PortWorkload : IDisposable
{
    private const string Server = """
        import select, socket, sys
        sockets = []
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            for port in (80, 81):
                sockets.append(socket.socket(socket.AF_INET6, kind))
                sockets[-1].bind(("::", port))
                if kind == socket.SOCK_STREAM:
                    sockets[-1].listen()
        print("listening", flush=True)
        while True:
            for ready in select.select(sockets, [], [])[0]:
                data, client = ready.accept() if ready.type == socket.SOCK_STREAM else ready.recvfrom(9)
                answer = f"{sys.argv[1]} {ready.getsockname()[1]} {client[0].removeprefix('::ffff:')}".encode()
                if ready.type == socket.SOCK_STREAM:
                    data.send(answer)
                    data.close()
                else:
                    ready.sendto(answer, client)
        """;

    // UDP is always sent from the same port, so that repeated requests are one flow.
    private const string Client = """
        import socket, sys
        udp = sys.argv[3] == "udp"
        client = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM if udp else socket.SOCK_STREAM)
        client.settimeout(3)
        client.bind(("", 40000 if udp else 0))
        client.connect((sys.argv[1], int(sys.argv[2])))
        if udp:
            client.send(b"?")
        print(client.recv(99).decode())
        """;

    private readonly string _runtime;
    private readonly List<HostPorts> _ports;
    private readonly List<string> _networks = [];

    /// <param name="ports">In the syntax of -p.</param>
    public PortWorkload(string runtime, Container container, params string[] ports)
    {
        (_runtime, Container) = (runtime, container);
        _ports = [.. ports.Select(text => HostPorts.Parse(text, out var problem) ?? throw new FormatException(problem))];
        container.Start("python3", "-c", Server, container.Name).Says("listening");
    }

    public Container Container { get; }

    public string? CniArgs { get; init; }

    public string Name => Container.Name;

    /// <summary>One attempt from a namespace.</summary>
    /// <returns>Empty: no answer.</returns>
    public static string Ask(string netns, string address, int port, string protocol = "tcp") =>
        Commands.In(netns, "python3", "-ISc", Client, address, Cluster.Number(port), protocol).Text;

    /// <returns>The plugin's error; null on success.</returns>
    public string? Attach(string network = "app")
    {
        _networks.Add(network);
        return Call(_networks.Count - 1, attach: true);
    }

    public void Dispose()
    {
        for (; _networks.Count > 0; _networks.RemoveAt(_networks.Count - 1))
            Assert.Null(Call(_networks.Count - 1, attach: false));
    }

    private string? Call(int index, bool attach)
    {
        var (network, device) = (_networks[index], $"eth{Cluster.Number(index)}");
        if (_runtime == "cni")
        {
            var answer = CniPlugin.Call(attach ? "ADD" : "DEL", new JsonObject
            {
                ["cniVersion"] = "1.0.0",
                ["name"] = network,
                ["socket"] = Container.Node.Socket,
                ["runtimeConfig"] = new JsonObject
                {
                    ["portMappings"] = new JsonArray([.. _ports.SelectMany(ports => Enumerable.Range(0, ports.Count), (ports, offset) =>
                        new JsonObject
                        {
                            ["hostIP"] = $"{ports.Address}",
                            ["hostPort"] = ports.Published + offset,
                            ["containerPort"] = ports.Target + offset,
                            ["protocol"] = Protocol(ports),
                        })]),
                },
            }.ToJsonString(), Name, Container.NetnsPath, device, CniArgs);
            return answer.ExitCode == 0 ? null : answer.Message;
        }
        var result = NetavarkWorkload.Plugin(Container.Node.Socket, new JsonObject
        {
            ["container_id"] = Name,
            ["container_name"] = Name,
            ["network"] = new JsonObject { ["name"] = network },
            ["network_options"] = new JsonObject { ["interface_name"] = device },
            ["port_mappings"] = new JsonArray([.. _ports.Select(ports => new JsonObject
            {
                ["host_ip"] = $"{ports.Address}",
                ["host_port"] = ports.Published,
                ["container_port"] = ports.Target,
                ["protocol"] = Protocol(ports),
                ["range"] = ports.Count,
            })]),
        }.ToJsonString(), attach ? "setup" : "teardown", Container.NetnsPath);
        return result.Code == 0 ? null : result.Output;
    }

    private static string Protocol(HostPorts ports) => ports.Protocol == PortProtocol.Tcp ? "tcp" : "udp";
}
