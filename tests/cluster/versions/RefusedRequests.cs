using OverlayNet.TestHarness;

namespace OverlayNet.ClusterTests.Versions;

/// <summary>
/// The requests and settings that docs/reference/compatibility.md lists, with a manager and a spare node to send them to.
/// </summary>
internal sealed class RefusedRequests : IDisposable
{
    private const string Register = "service/register";
    private readonly Cluster _cluster = Cluster.Lay(2);

    /// <param name="programs">Those of another release; null: those under test.</param>
    public RefusedRequests(string? programs) => Manager.Programs = Spare.Programs = programs;

    public ClusterNode Manager => _cluster.Nodes[0];

    private ClusterNode Spare => _cluster.Nodes[1];

    public void Dispose() => _cluster.Dispose();

    /// <summary>Sends each request once.</summary>
    /// <returns>The error that the page quotes for it, and what happened. Exit code 0 means that it was accepted.</returns>
    public List<(string Error, CommandResult Result)> Send()
    {
        Manager.Configure("consul.listen: 127.0.0.1:8500");
        Manager.Start();
        Manager.Cli("init");
        Manager.Cli("network", "create", "app");
        Manager.Cli("network", "create", "--internal", "inner");
        Manager.Cli("service", "create", "--network", "inner", "--port", "80", "db");
        Manager.Cli("service", "create", "--network", "app", "--port", "80", "web");
        var address = _cluster.Attach("client", Manager, "app").Address!;
        return [.. CommandsAndApi(), .. Consul(address), .. Settings(), .. Addresses()];
    }

    private IEnumerable<(string, CommandResult)> CommandsAndApi()
    {
        const string NoPublishing = "is internal, so its services cannot publish ports";
        yield return (NoPublishing, Manager.TryCli("service", "create", "--network", "inner", "--port", "8080:80", "published"));
        yield return (NoPublishing, Manager.TryCli("service", "update", "--port", "8081:80", "db"));
        yield return ("is internal and accepts no traffic from outside", Manager.TryCli(
            "vip", "create", "--address", "192.0.2.100/24", "--vrid", "51", "--interface", "eth0", "--service", "db", "--port", "80",
            "front"));

        const string Numeric = "clients parse a numeric name as an IPv4 address";
        yield return (Numeric, Manager.TryCli("service", "create", "--network", "app", "8080"));
        yield return (Numeric, Manager.TryCli("service", "create", "--network", "app", "--alias", "0x1f", "aliased"));

        yield return ("this endpoint is not a backend of that service", Attach("impostor", "--alias", "web"));
        yield return ("already has this name or alias", Manager.TryCli("service", "create", "--network", "app", "client"));
        yield return ("reserved for service VIPs", Attach("fixed-mac", "--mac", "0e:76:69:70:00:00"));

        yield return ("the request is over the limit of", Manager.TryCli(
            ["network", "create", .. Enumerable.Range(0, 1025).SelectMany(number => new[] { "--label", $"key{number}=x" }), "labelled"]));
        yield return ("the field is given twice", Curl(
            "--unix-socket", Manager.Socket, "-d", """{"name":"one","name":"two"}""", "http://localhost/v1/networks"));

        CommandResult Collect(string query) =>
            Curl("--unix-socket", Manager.Socket, "-X", "POST", $"http://localhost/v1/services/gc?{query}");
        yield return ("has no such query parameter", Collect("dry_run=true"));
        yield return ("the query parameter is repeated", Collect("after=60&after=600"));
        yield return ("it is neither true nor false", Collect("dry-run"));
        yield return ("this route takes no body", Curl(
            "--unix-socket", Manager.Socket, "-d", "dry-run=true", "http://localhost/v1/services/gc"));
    }

    private IEnumerable<(string, CommandResult)> Consul(string address)
    {
        CommandResult Put(string path, string body) => Curl("-X", "PUT", "-d", body, $"http://127.0.0.1:8500/v1/agent/{path}");
        CommandResult With(string fields) => Put(Register, $$"""{"Name":"api","Address":"{{address}}","Port":80,{{fields}} }""");
        const string Unsupported = "this field is not supported";

        With(""" "Check":{"CheckID":"first","TTL":"60s"} """).Succeeded();
        yield return ("are separate checks", With($$""" "Check":{"TTL":"60s","TCP":"{{address}}:80"} """));
        yield return (Unsupported, With(""" "Connect":{"Native":true} """));
        yield return (Unsupported, With($$""" "Check":{"HTTP":"http://{{address}}/","Interval":"5s","TCPUseTLS":true} """));
        yield return ("is not a valid key", With(""" "Meta":{"app.version":"1"} """));
        yield return ("is not a string", With(""" "Tags":[1] """));
        yield return ("Consul's API has no such query parameter", Put("service/deregister/api?dry-run=true", ""));
    }

    private IEnumerable<(string, CommandResult)> Settings()
    {
        yield return ("is already set in line", StartWith("log.level: debug"));
        yield return ("a second YAML document begins here", StartWith("---", "log.json: true"));
        yield return ("give a duration from", StartWith("agent.resync: 1e1"));
    }

    private IEnumerable<(string, CommandResult)> Addresses()
    {
        Spare.Start();
        var token = Manager.Cli("token", "show", "--quiet", "worker").Text;
        yield return ("no interface of this host has this address",
            Spare.TryCli("join", "--token", token, "--address", "192.0.2.77", Manager.Address));
        // Last, as it changes the routes of the node's namespace where it is accepted.
        yield return ("is the host's network namespace", Manager.TryCli(
            "attach", "--network", "app", "--name", "host", "--interface", "eth9", "--netns", $"/run/netns/{Manager.Netns}"));
    }

    private CommandResult Attach(string name, params string[] options) => Manager.TryCli(
        ["attach", "--network", "app", "--name", name, "--netns", _cluster.AddContainer(name, Manager).NetnsPath, .. options]);

    private CommandResult Curl(params string[] arguments) =>
        Commands.AsRootIn(Manager.Netns, "curl",
            ["-sS", "--fail-with-body", "-m", "30", "-H", "Content-Type: application/json", .. arguments]);

    /// <summary>Starts the spare node's daemon with more lines in its configuration, and stops it again.</summary>
    private CommandResult StartWith(params string[] lines)
    {
        var file = $"{Spare.Directory}/config.yaml";
        var original = File.ReadAllText(file);
        Spare.Configure(lines);
        var result = Commands.Run("bash", Tree.ClusterScript, "start", _cluster.Directory, Cluster.Number(Spare.Index));
        Spare.Stop();
        File.WriteAllText(file, original);
        return result;
    }
}
