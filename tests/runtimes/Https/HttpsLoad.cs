using System.Text.Json.Nodes;
using OverlayNet.TestHarness;

namespace OverlayNet.RuntimeTests.Https;

/// <summary>Steady HTTPS requests from outside the cluster, on a connection that stays open.</summary>
internal sealed class HttpsLoad(Cluster cluster, string address, string site, string root) : IDisposable
{
    // As browsers do, it repeats a request once if the connection is closed. An error status, a refusal or a timeout is a failure.
    private const string Client = """
        import http.client, json, signal, socket, ssl, sys, time
        address, site, root = sys.argv[1:]
        context, connection = ssl.create_default_context(cafile=root), http.client.HTTPConnection(site)
        stopped, answers, errors = [], [], []
        signal.signal(signal.SIGTERM, lambda *_: stopped.append(True))
        def get():
            if not connection.sock:
                connection.sock = context.wrap_socket(socket.create_connection((address, 443), timeout=10), server_hostname=site)
            connection.request('GET', '/')
            response = connection.getresponse()
            text = response.read().decode().strip()
            if response.status != 200:
                raise OSError(f'HTTP {response.status}: {text}')
            return text
        while not stopped:
            try:
                try:
                    answers.append(get())
                except (ConnectionResetError, BrokenPipeError, ssl.SSLEOFError):
                    connection.close()
                    answers.append(get())
            except (OSError, http.client.HTTPException) as error:
                errors.append(f'{time.strftime("%H:%M:%S")} {error!r}')
                connection.close()
            if len(answers) + len(errors) == 1:
                print('running', flush=True)
            time.sleep(0.1)
        print(json.dumps({'answers': answers, 'errors': errors}))
        """;

    private readonly BackgroundProcess _client =
        BackgroundProcess.In(cluster.Outside, "/usr/bin/python3", "-c", Client, address, site, root).Says("running");

    /// <summary>Stops the client.</summary>
    public (List<string> Answers, List<string> Errors) Finish()
    {
        var report = JsonNode.Parse(_client.End("TERM").Split('\n').Last(line => line.StartsWith('{')))!;
        return (Texts("answers"), Texts("errors"));

        List<string> Texts(string key) => [.. report[key]!.AsArray().Select(text => (string)text!)];
    }

    public void Dispose() => _client.Dispose();
}
