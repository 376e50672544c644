using System.Globalization;
using System.Text.RegularExpressions;

namespace OverlayNet.TestHarness.Balancing;

/// <summary>A server outside the cluster that records where each datagram came from, and clients that keep sending to it.</summary>
public sealed partial class SourceLog(Cluster cluster) : IDisposable
{
    public const string Address = "198.51.100.1", Address6 = "2001:db8:51::1", Port = "90";

    // Prints each sender's name with each source once.
    private const string Server = """
        import re, selectors, socket
        selector, seen = selectors.DefaultSelector(), set()
        for family, address in (socket.AF_INET, '198.51.100.1'), (socket.AF_INET6, '2001:db8:51::1'):
            s = socket.socket(family, socket.SOCK_DGRAM)
            s.bind((address, 90))
            selector.register(s, selectors.EVENT_READ)
        print('listening', flush=True)
        while True:
            for key, _ in selector.select():
                name, peer = key.fileobj.recvfrom(99)
                if (name, peer[0]) not in seen:
                    seen.add((name, peer[0]))
                    print('source', re.search(rb'[a-z][\w-]*', name)[0].decode(), peer[0], flush=True)
                try: key.fileobj.sendto(name, peer)
                except OSError: pass
        """;

    // In each family from one socket, and from a new one each time. Prints when each pause of the first socket's answers has ended.
    private const string Client = """
        import socket, sys, time
        targets = [(socket.AF_INET, ('198.51.100.1', 90)), (socket.AF_INET6, ('2001:db8:51::1', 90))]
        kept, answered = [socket.socket(family, socket.SOCK_DGRAM) for family, _ in targets], None
        while True:
            for s, (family, to) in zip(kept, targets):
                with socket.socket(family, socket.SOCK_DGRAM) as new:
                    for one in s, new:
                        try: one.sendto(sys.argv[1].encode(), to)
                        except OSError: pass
            time.sleep(0.05)
            try:
                while kept[0].recv(99, socket.MSG_DONTWAIT):
                    now = time.monotonic()
                    if answered is None or now - answered > 0.2: print('pause', now - (answered or now), flush=True)
                    answered = now
            except OSError: pass
        """;

    private readonly BackgroundProcess _server = BackgroundProcess.In(cluster.Outside, "python3", "-c", Server).Says("listening");

    /// <summary>Returns once it has been answered.</summary>
    public static BackgroundProcess KeepSending(Container client) => client.Start("python3", "-c", Client, client.Name).Says("pause");

    /// <summary>The times for which a client of <see cref="KeepSending"/> has had no answer, as far as they have ended.</summary>
    public static List<TimeSpan> Pauses(BackgroundProcess client) =>
    [
        .. Pause().Matches(client.Output)
            .Select(match => TimeSpan.FromSeconds(double.Parse(match.Groups[1].Value, CultureInfo.InvariantCulture))),
    ];

    /// <summary>Sorted.</summary>
    public List<string> SourcesOf(string name) =>
    [
        .. _server.Output.Split('\n').Select(line => line.Split(' ')).Where(words => words is ["source", var sender, _] && sender == name)
            .Select(words => words[2]).Order(StringComparer.Ordinal),
    ];

    public void Dispose() => _server.Dispose();

    [GeneratedRegex(@"pause (\S+)\n")]
    private static partial Regex Pause();
}
