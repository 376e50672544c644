using System.Net.Sockets;
using System.Text.Json.Nodes;

namespace OverlayNet.TestHarness.Balancing;

/// <summary>Questions about the policy of a <see cref="ServiceCluster"/>.</summary>
public static class PolicyCluster
{
    public const string Answered = "answered", Refused = "refused", Silent = "silent";

    /// <summary>One attempt, with a new socket.</summary>
    public static string Try(this ServiceCluster lab, string netns, string to, bool udp = false, int timeoutMs = 10_000) => Outcome(() =>
    {
        using var socket = lab.Open(netns, to, udp, timeoutMs: timeoutMs);
        Exchange(socket, timeoutMs);
    });

    /// <summary>The same on a socket that is open.</summary>
    public static string Try(Socket socket, int timeoutMs = 10_000) => Outcome(() => Exchange(socket, timeoutMs));

    /// <summary>The recorded flows, as <c>FROM TO PROTOCOL PORT</c> with the first name of each end.</summary>
    /// <param name="verb">flows or denied.</param>
    public static List<string> Flows(this ClusterNode node, string verb = "flows") =>
    [
        .. node.CliJson("policy", verb).AsArray().SelectMany(network => network!["flows"]!.AsArray()).OfType<JsonNode>()
            .Select(flow => $"{flow["from"]![0]} {flow["to"]![0]} {flow["protocol"]} {flow["port"]}").Order(StringComparer.Ordinal),
    ];

    private static void Exchange(Socket socket, int timeoutMs)
    {
        socket.ReceiveTimeout = timeoutMs;
        socket.Send("?"u8);
        if (socket.Receive(new byte[99]) == 0)
            throw new SocketException((int)SocketError.ConnectionReset);
    }

    private static string Outcome(Action attempt)
    {
        try
        {
            attempt();
            return Answered;
        }
        catch (Exception e) when (e is OperationCanceledException or SocketException { SocketErrorCode: SocketError.TimedOut })
        {
            return Silent;
        }
        catch (SocketException e)
        {
            return e.SocketErrorCode is SocketError.ConnectionRefused or SocketError.ConnectionReset or SocketError.Shutdown
                ? Refused
                : $"{e.SocketErrorCode}";
        }
    }
}
