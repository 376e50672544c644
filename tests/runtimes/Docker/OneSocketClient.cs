using System.Diagnostics;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>Asks 127.0.0.11 for every name from one connected UDP socket, once, as nginx does with <c>resolver 127.0.0.11</c>.</summary>
public sealed class OneSocketClient(string netnsPath) : IDisposable
{
    private const string Script = """
        import socket, sys
        s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        s.settimeout(30)
        s.connect(("127.0.0.11", 53))
        for name in sys.stdin:
            labels = b"".join(bytes([len(label)]) + label.encode() for label in name.strip().split("."))
            try:
                s.send(bytes.fromhex("123401000001000000000000") + labels + bytes.fromhex("0000010001"))
                answer = s.recv(4096)
                print(socket.inet_ntoa(answer[-4:]) if answer[7] else f"rcode {answer[3] & 15}", flush=True)
            except OSError as error:
                print(error, flush=True)
        """;

    private readonly Process _process = Process.Start(new ProcessStartInfo("nsenter", [$"--net={netnsPath}", "python3", "-c", Script])
    {
        RedirectStandardInput = true,
        RedirectStandardOutput = true,
    })!;

    /// <returns>The last address of the answer, or what went wrong.</returns>
    public string Ask(string name)
    {
        Send(name);
        return Receive();
    }

    public void Send(string name) => _process.StandardInput.WriteLine(name);

    public string Receive() => _process.StandardOutput.ReadLine() ?? "the client has ended";

    public void Dispose()
    {
        _process.Kill();
        _process.WaitForExit();
        _process.Dispose();
    }
}
