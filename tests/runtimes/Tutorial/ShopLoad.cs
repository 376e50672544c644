using System.Text.Json.Nodes;
using OverlayNet.RuntimeTests.Manual;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Tutorial;

/// <summary>Steady requests to the shop from outside the cluster, and from a container on each host. No request is repeated.</summary>
internal sealed class ShopLoad : IDisposable
{
    public const string Network = "shop-default";

    // Outside clients use HTTPS. Inside clients look up 'app' through Docker's resolver address. Every second request goes over one of
    // three connections that stay open until the server closes them, as in a pool.
    private const string Client = """
        import collections, http.client, itertools, json, signal, socket, ssl, sys, time
        host, certificate = sys.argv[1], sys.argv[2:]
        context = certificate and ssl.create_default_context(cafile=certificate[0])
        stopped, answers, errors = [], collections.Counter(), []
        signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
        pool = [http.client.HTTPConnection('shop.example.com') for _ in range(4)]
        for turn in itertools.takewhile(lambda _: not stopped, itertools.cycle([0, 1, 0, 2, 0, 3])):
            connection = pool[turn]
            try:
                if not connection.sock:
                    connection.sock = socket.create_connection((host, 443 if context else 8000), timeout=10)
                    if context:
                        connection.sock = context.wrap_socket(connection.sock, server_hostname='shop.example.com')
                connection.request('GET', '/')
                response = connection.getresponse()
                text = response.read().decode()
                if response.status != 200:
                    raise OSError(f'HTTP {response.status}: {text[:200]}')
                answers[text.split(' at ')[0]] += 1
            except (OSError, http.client.HTTPException) as error:
                errors.append(f'{time.strftime("%H:%M:%S")} {error!r}')
                connection.close()
            if turn == 0 or SINGLE:
                connection.close()
            if answers.total() + len(errors) == 1:
                print('running', flush=True)
            time.sleep(0.1)
        print(json.dumps({'answers': answers, 'errors': errors}))
        """;

    private readonly List<(string From, BackgroundProcess Process)> _clients = [];

    /// <param name="inside">The hosts that get a client container.</param>
    /// <param name="isPooled">False: each request has a connection of its own.</param>
    public ShopLoad(TypedExample hosts, bool isPooled, params int[] inside)
    {
        var script = Client.Replace("SINGLE", $"{!isPooled}", StringComparison.Ordinal);
        var cluster = hosts.Docker.Cluster;
        _clients.Add(("outside", BackgroundProcess.In(cluster.Outside, "/usr/bin/python3", "-c", script, cluster.Nodes[0].Address,
            $"{hosts.Folder}/certs/shop.crt")));
        foreach (var node in inside)
        {
            _clients.Add(($"node{node}", BackgroundProcess.InHost("/usr/bin/docker", "-H", $"unix://{hosts.Docker.Hosts[node - 1].Socket}",
                "run", "--rm", "--network", Network, "shop-base", "python3", "-c", script, "app")));
        }
        _clients.ForEach(client => client.Process.Says("running"));
    }

    /// <summary>Stops the clients.</summary>
    public IReadOnlyList<LoadResult> Finish() =>
    [
        .. from client in _clients
           let report = JsonNode.Parse(client.Process.End("TERM").Split('\n').Last(line => line.StartsWith('{')))!
           select new LoadResult(client.From, report["answers"]!.AsObject().ToDictionary(entry => entry.Key, entry => (int)entry.Value!),
               [.. report["errors"]!.AsArray().Select(error => (string)error!)]),
    ];

    public void Dispose() => _clients.ForEach(client => client.Process.Dispose());
}

/// <param name="Answers">How often each answer came, such as "version 1 on HOSTNAME".</param>
internal sealed record LoadResult(string From, IReadOnlyDictionary<string, int> Answers, IReadOnlyList<string> Errors)
{
    public override string ToString() =>
        $"{From}: {Errors.Count} of {Errors.Count + Answers.Values.Sum()} failed {string.Join("; ", Errors.Take(5))}";
}
