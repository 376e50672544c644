using System.Net.Sockets;
using System.Text;
using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Vm;

/// <summary>Runs commands through QEMU's guest agent, which needs no network.</summary>
internal sealed class GuestAgent(string socketPath)
{
    private static readonly TimeSpan CommandTimeout = TimeSpan.FromMinutes(10), PingTimeout = TimeSpan.FromSeconds(5);

    // Each poll takes time from the emulated processor.
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    public bool Answers()
    {
        try
        {
            Call("guest-ping", [], PingTimeout);
            return true;
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            return false;
        }
    }

    /// <summary>Sets the guest's clock to the host's, as NTP would. The emulated hardware clock counts only whole seconds.</summary>
    public void SetClock() => Call("guest-set-time",
        new() { ["time"] = (DateTime.UtcNow - DateTime.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick }, CommandTimeout);

    /// <summary>Starts a bash script as root, and returns its pid. The script stops at the first command that fails.</summary>
    public int Start(string script) => (int)Call("guest-exec",
        new() { ["path"] = "/bin/bash", ["arg"] = new JsonArray("-ec", script), ["capture-output"] = true }, CommandTimeout)["pid"]!;

    public CommandResult Run(string script)
    {
        var pid = Start(script);
        JsonNode status = new JsonObject();
        Wait.Until($"'{script}' has ended", () =>
        {
            Thread.Sleep(PollInterval);
            status = Call("guest-exec-status", new() { ["pid"] = pid }, CommandTimeout);
            return (bool)status["exited"]!;
        }, CommandTimeout);
        string Decode(string stream) => Encoding.UTF8.GetString(Convert.FromBase64String((string?)status[stream] ?? ""));
        return new(script, (int?)status["exitcode"] ?? (128 + (int)status["signal"]!), Decode("out-data"), Decode("err-data"));
    }

    private JsonNode Call(string verb, JsonObject arguments, TimeSpan timeout)
    {
        using var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        socket.ReceiveTimeout = socket.SendTimeout = (int)timeout.TotalMilliseconds;
        socket.Connect(new UnixDomainSocketEndPoint(socketPath));
        var id = Guid.NewGuid().ToString();
        socket.Send(Encoding.UTF8.GetBytes(new JsonObject { ["execute"] = verb, ["arguments"] = arguments, ["id"] = id }.ToJsonString()));
        using var reader = new StreamReader(new NetworkStream(socket));
        // Answers to calls that timed out may come first.
        while (reader.ReadLine() is { } line)
        {
            if (line.Contains(id, StringComparison.Ordinal))
                return JsonNode.Parse(line)!["return"] ?? throw new InvalidOperationException($"{verb}: {line}");
        }
        throw new IOException("the virtual machine is off");
    }
}
