using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace OverlayNet.Kernel.WireGuard;

/// <summary>A device of <c>wireguard-go</c>, by the text protocol of its socket. The process ends when its device is deleted.</summary>
public sealed class UserspaceWireGuard(string name) : IWireGuard
{
    /// <summary>The kind of its link.</summary>
    public const string Kind = "tun";
    private const int TimeoutMs = 10_000;

    public static bool IsInstalled => Tool.WireGuardGo.IsInstalled && Tool.Wg.IsInstalled;

    /// <exception cref="IOException">wg is missing, or failed.</exception>
    public static string PublicKeyOf(string privateKey) => Run(Tool.Wg, ["pubkey"], privateKey);

    /// <summary>Makes the device in the calling thread's namespace, where its UDP socket stays wherever the device is moved.</summary>
    /// <exception cref="IOException">It did not start.</exception>
    public void Start()
    {
        // It goes into the background by itself. setsid: signals for the daemon's process group must not end it.
        Run(Tool.Setsid, ["--wait", Tool.WireGuardGo.Locate(), name], "", ("LOG_LEVEL", "silent"));
        Read();
    }

    public WireGuardDevice Read()
    {
        var (privateKey, port, peers) = ("", 0, new List<WireGuardPeer>());
        foreach (var (key, value) in Ask(["get=1"]))
        {
            long Number() => long.Parse(value, CultureInfo.InvariantCulture);
            if (key == "private_key")
                privateKey = Base64(value);
            else if (key == "listen_port")
                port = (int)Number();
            else if (key == "public_key")
                peers.Add(new WireGuardPeer(Base64(value)));
            else if (peers is [.., var peer])
                peers[^1] = key switch
                {
                    "endpoint" => peer with { Endpoint = IPEndPoint.Parse(value) },
                    "allowed_ip" => peer with { AllowedIps = [.. peer.AllowedIps, IPNetwork.Parse(value)] },
                    "persistent_keepalive_interval" => peer with { KeepaliveSeconds = (int)Number() },
                    "last_handshake_time_sec" => peer with { HandshakeUnixSeconds = Number() },
                    "rx_bytes" => peer with { ReceivedBytes = Number() },
                    "tx_bytes" => peer with { SentBytes = Number() },
                    _ => peer,
                };
        }
        return new WireGuardDevice(privateKey, "", port, peers);
    }

    public void SetIdentity(string privateKey, int port) => Ask(["set=1", $"private_key={Hex(privateKey)}", $"listen_port={port}"]);

    public void SetPeers(IEnumerable<WireGuardPeer> peers, IEnumerable<string> removed) =>
        Ask(["set=1", .. peers.SelectMany(Lines), .. removed.Select(key => $"public_key={Hex(key)}\nremove=true")]);

    private static IEnumerable<string> Lines(WireGuardPeer peer) =>
    [
        $"public_key={Hex(peer.PublicKey)}",
        .. peer.Endpoint is null ? (string[])[] : [$"endpoint={peer.Endpoint}"],
        "replace_allowed_ips=true",
        .. peer.AllowedIps.Select(prefix => $"allowed_ip={prefix}"),
        $"persistent_keepalive_interval={peer.KeepaliveSeconds}",
    ];

    private List<(string Key, string Value)> Ask(IEnumerable<string> lines)
    {
        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        socket.ReceiveTimeout = socket.SendTimeout = TimeoutMs;
        try
        {
            socket.Connect(new UnixDomainSocketEndPoint($"/var/run/wireguard/{name}.sock"));
            socket.Send(Encoding.ASCII.GetBytes(string.Join('\n', lines) + "\n\n"));
        }
        catch (SocketException e)
        {
            throw new IOException($"wireguard-go for device {name} is not responding: {e.Message}", e);
        }
        using var reader = new StreamReader(new NetworkStream(socket));
        var answer = new List<(string, string)>();
        while (reader.ReadLine()?.Split('=', 2) is [var key, var value])
            answer.Add((key, value));
        return answer switch
        {
            [.., ("errno", "0")] => answer,
            [.., ("errno", var errno)] => throw new KernelException($"request to wireguard-go for device {name}",
                Math.Abs(int.Parse(errno, CultureInfo.InvariantCulture))),
            _ => throw new IOException($"wireguard-go for device {name} sent an incomplete response"),
        };
    }

    private static string Run(Tool tool, string[] arguments, string input, params (string, string)[] variables)
    {
        var result = Launcher.Run(tool, arguments, TimeSpan.FromMilliseconds(TimeoutMs), input, variables);
        return result.ExitCode == 0 ? result.Output.Trim()
            : throw new IOException($"'{tool.Name} {string.Join(' ', arguments)}' failed; run it by hand to see why");
    }

    private static string Hex(string key) => Convert.ToHexStringLower(Convert.FromBase64String(key));

    private static string Base64(string key) => Convert.ToBase64String(Convert.FromHexString(key));
}
