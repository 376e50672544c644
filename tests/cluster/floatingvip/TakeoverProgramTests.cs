using System.Text.RegularExpressions;
using OverlayNet.TestHarness;
using static OverlayNet.ClusterTests.FloatingVip.VipBed;

namespace OverlayNet.ClusterTests.FloatingVip;

/// <summary>The manual's cloud recipe against a mock of the provider's API.</summary>
public sealed partial class TakeoverProgramTests : IDisposable
{
    // The file 'assigned' lists every server that the address was given to. While the file 'down' exists, every request fails.
    private const string Mock = """
        import http.server, json, pathlib, sys
        state = pathlib.Path(sys.argv[1])
        class Api(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                assigned = (state / 'assigned').read_text().split()
                self.answer('/v1/floating_ips/42', 200, lambda: {'floating_ip': {'server': int(assigned[-1]) if assigned else None}})
            def do_POST(self):
                server = json.loads(self.rfile.read(int(self.headers['Content-Length'])))['server']
                def assign():
                    with (state / 'assigned').open('a') as file:
                        print(server, file=file)
                    return {'action': {'status': 'running'}}
                self.answer('/v1/floating_ips/42/actions/assign', 201, assign)
            def answer(self, path, status, body):
                if (state / 'down').exists():
                    return self.send_error(503)
                if self.path != path or self.headers['Authorization'] != 'Bearer secret':
                    return self.send_error(400)
                text = json.dumps(body()).encode()
                self.send_response(status)
                self.end_headers()
                self.wfile.write(text)
        api = http.server.ThreadingHTTPServer(('192.0.2.254', 8099), Api)
        print('listening', flush=True)
        api.serve_forever()
        """;

    private readonly VipBed _bed = new();
    private readonly BackgroundProcess _api;
    private readonly string _program;

    public TakeoverProgramTests()
    {
        File.WriteAllText($"{State}/assigned", "");
        Commands.Run("chmod", "a+w", $"{State}/assigned").Succeeded();
        _api = BackgroundProcess.In(_bed.Cluster.Outside, "python3", "-c", Mock, State).Says("listening");
        _program = _bed.Script("move-floating-ip", Recipe().Match(File.ReadAllText($"{Tree.Root}/docs/guides/vip-clouds.md")).Groups[1].Value);
        // The nodes share their files, so each finds its number in its address.
        File.WriteAllText($"{_program}.conf", """
            API=http://192.0.2.254:8099/v1 TOKEN=secret FLOATING_IP=42 no_proxy='*'
            export no_proxy
            SERVER=$(ip -4 -o addr show eth0 | sed -n '1s/.*192.0.2.\([0-9]*\)\/.*/\1/p')
            """);
    }

    private string State => _bed.Cluster.Directory;

    private string[] Assigned => File.ReadAllLines($"{State}/assigned");

    [Theory]
    [InlineData("fenced")]
    [InlineData("vrrp")]
    public void The_new_holder_moves_the_address_and_retries_while_the_API_fails(string mode)
    {
        _bed.Create(mode, "--unicast", "--on-takeover", _program);
        _bed.AwaitOwner(_bed.First);
        AwaitAssigned("2");
        File.WriteAllText($"{State}/down", "");

        _bed.First.Stop();

        Wait.Until("the second attempt has failed", () => _bed.Second.Log.Contains("(attempt 2)", StringComparison.Ordinal));
        Wait.Until("vip ls reports it", () => Says("vip", "ls"), seen: () => $"{_bed.Manager.TryCli("vip", "ls")}");
        Assert.True(Says("doctor", "--only", "vips"));
        File.Delete($"{State}/down");
        AwaitAssigned("3");
        Wait.Until("the report ends", () => !Says("vip", "ls"));

        bool Says(params string[] command) => _bed.Manager.TryCli(command) is var result
            && (result.Output + result.Error).Contains("503", StringComparison.Ordinal);
    }

    [Fact]
    public void A_plain_master_moves_the_address_back_after_a_partition()
    {
        _bed.Create("vrrp", "--unicast", "--on-takeover", _program);
        _bed.AwaitOwner(_bed.First);
        AwaitAssigned("2");
        _bed.Separate(true);
        AwaitAssigned("3");

        _bed.Separate(false);

        _bed.AwaitOwner(_bed.First);
        AwaitAssigned("2");
        // Once the two routers agree, nothing makes the program run again.
        Thread.Sleep(3000);
        var runs = Runs();
        Thread.Sleep(3000);
        Assert.Equal(runs, Runs());

        int Runs() => _bed.First.Log.Split("succeeded").Length;
    }

    [Fact]
    public void The_program_gets_its_arguments_once_and_is_killed_when_the_floating_VIP_moves()
    {
        var program = _bed.Script("slow", $"#!/bin/sh\necho \"$$ $*\" >>{State}/calls\n[ -e {State}/quick ] || exec sleep 25\n");
        File.WriteAllText($"{State}/calls", "");
        _bed.Manager.Cli("vip", "create", "--address", $"{Vip4}/24", "--address", $"{Vip6}/64", "--vrid", "51", "--interface", "eth0",
            "--priority", "node2=150", "--on-takeover", program, "front");
        Wait.Until("it runs", () => Calls().Length == 1);
        Assert.Equal($"front eth0 1.1 {Vip4} {Vip6}", Calls()[0].Split(' ', 2)[1]);
        File.WriteAllText($"{State}/quick", "");

        _bed.Manager.Cli("vip", "update", "--priority", "node2=150", "--priority", "node3=200", "front");

        Wait.Until("the first run is killed", () => !Directory.Exists($"/proc/{Calls()[0].Split(' ')[0]}"), TimeSpan.FromSeconds(20));
        Wait.Until("the second has succeeded", () => _bed.Second.Log.Contains("succeeded", StringComparison.Ordinal));
        Thread.Sleep(1500);
        Assert.Equal(["1.1", "1.2"], Calls().Select(call => call.Split(' ')[3]));

        string[] Calls() => File.ReadAllLines($"{State}/calls");
    }

    public void Dispose()
    {
        _api.Dispose();
        _bed.Dispose();
    }

    private void AwaitAssigned(string server) => Wait.Until($"the provider has the address on server {server}",
        () => Assigned.LastOrDefault() == server, TimeSpan.FromSeconds(60), () => _bed.First.Log + _api.Output);

    [GeneratedRegex("```sh\n(#!/bin/sh\n.*?)```", RegexOptions.Singleline)]
    private static partial Regex Recipe();
}
