namespace OverlayNet.TestHarness.Runtimes;

/// <summary>A service whose backends answer with their names, as a client on the manager sees it.</summary>
public sealed class ServicePool(Container client, string network, string service)
{
    private const int Requests = 24;

    /// <summary>Shell commands that serve the name on port 80. As process 1, the shell ignores every signal but SIGKILL.</summary>
    public static string Server(string name) =>
        $"mkdir -p /www; echo {name} >/www/index.html; httpd -p 80 -h /www; while :; do sleep 1000; done";

    public Container Client => client;

    public string Table => client.Node.Cli("service", "backends", "--network", network, service).Output;

    /// <summary>Waits until a backend has this state in <c>service backends</c> and the client's node has applied it.</summary>
    public void Await(string backend, string state, TimeSpan? timeout = null)
    {
        Wait.Until($"{backend} is {state}",
            () => Table.Split('\n').Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
                .Any(words => words.FirstOrDefault() == backend && words.Contains(state)),
            timeout, () => Table);
        Wait.Until("the client's node is up to date",
            () => client.Node.Status() is var status && (long)status["appliedRevision"]! >= (long)status["registryRevision"]!);
    }

    /// <summary>Asserts that no request fails and that exactly these backends answer.</summary>
    public void IsServedBy(params string[] backends)
    {
        var answers = client.Ask($"http://{service}/", Requests);
        Assert.Equal(Requests, answers.Count);
        Assert.Equal(backends.Order(StringComparer.Ordinal), answers.Distinct().Order(StringComparer.Ordinal));
    }

    /// <summary>The IPv4 addresses that a name resolves to.</summary>
    public IEnumerable<string> Resolve(string name) =>
        client.Exec("getent", "ahostsv4", name).Lines.Select(line => line.Split(' ')[0]).Distinct();
}
