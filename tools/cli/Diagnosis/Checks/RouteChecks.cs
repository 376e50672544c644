using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Whether this host has a way to each other node: its own routes and policy rules decide before anything leaves it.</summary>
internal static class RouteChecks
{
    // Any will do: nothing is sent.
    private const int Port = 4789;

    public static IEnumerable<Diagnosed> Run(CheckupInput input) =>
        input.Node.Self is { } self && input.Host.Having(self.Address) is { IsUp: true }
            ? input.Node.Snapshot.Nodes.Where(
                node => node.Id != self.Id && node.Address.AddressFamily == self.Address.AddressFamily
                    && !HasWay(input.Node.Host, self.Address, node.Address)).Select(node => Judge(input.Host, self, node))
            : [];

    public static Diagnosed Judge(NamespaceReading host, Node self, Node node)
    {
        var why = $"this host cannot reach {node.Name} at {node.Address}";
        return host.RouteTo(node.Address) switch
        {
            null => Diagnosed.Error("host.route", node.Name, $"{why}: there is no route to that address", null,
                $"ip route add {node.Address} via GATEWAY, or add a default route"),
            { Type: RouteType.Blackhole or RouteType.Unreachable or RouteType.Prohibit } route when Text.Word(route.Type) is var type =>
                Diagnosed.Error("host.route", node.Name, $"{why}: the route {type} {route.Destination} drops the packets", null,
                    $"ip route del {type} {route.Destination}"),
            _ => Diagnosed.Error("host.route", node.Name, $"{why}: a policy routing rule overrides the main routing table", null,
                "find the rule with 'ip rule', delete it with 'ip rule del pref N', " +
                    $"and verify with 'ip route get {node.Address} from {self.Address}'"),
        };
    }

    /// <summary>A datagram socket looks its route up when it is connected.</summary>
    private static bool HasWay(NetworkNamespace netns, IPAddress from, IPAddress to)
    {
        using var socket = netns.Run(() => new Socket(to.AddressFamily, SocketType.Dgram, ProtocolType.Udp));
        try
        {
            socket.Bind(new IPEndPoint(from, 0));
            socket.Connect(new IPEndPoint(to, Port));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
