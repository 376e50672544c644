using System.Text.Json.Nodes;
using OverlayNet.TestHarness;
using OverlayNet.TestHarness.Runtimes;
using YamlDotNet.RepresentationModel;

namespace OverlayNet.RuntimeTests.Docker;

/// <summary>
/// The import reads a project as <c>docker compose config</c> does: the cluster file and the override file together describe the same
/// networks, services, aliases, labels and ports as the original files.
/// </summary>
public sealed class ComposeDifferentialTests : IDisposable
{
    private readonly string _root = Directory.CreateTempSubdirectory("overlaynet-compose-").FullName;

    private string Project => Path.Combine(_root, "My.Shop");

    public void Dispose() => Directory.Delete(_root, recursive: true);

    /// <param name="files">Each starts with a line <c>## NAME</c>.</param>
    [Theory]
    [InlineData("", """
        ## .env
        export A = 81 # comment
        B: "8${C:-2}"
        D='$A x\'y'
        E="two
        lines\t\$A \"q\""
        F=${A}#x
        A_ONLY_NAMED
        COMPOSE_PROFILES=on,other
        ## compose.yaml
        name: Shop ${A}
        x-common: &common {image: i, ports: ["${A}:80", "127.0.0.1:${B}:80", "9000-9001:9000-9001", 70, "53:53/udp"]}
        services:
          web:
            <<: *common
            deploy: {labels: {d: $D, e: "${E}", f: $F, g: $$A, h: "${COMPOSE_PROJECT_NAME}", i: "${U:+x}${A:+y}", j: 1e3x, k: }}
          "yes": {image: i, profiles: ["on"], networks: [n, e, old]}
          never: {image: i, profiles: [x], networks: [unused]}
          host: {image: i, network_mode: host}
        networks: {n: {internal: "Yes", name: "own-${A}"}, e: {external: True}, old: {external: {name: legacy}}, unused: }
        """)]
    [InlineData("-p flag --profile x --env-file other.env", """
        ## .env
        P=1
        ## other.env
        Q=2
        ## docker-compose.yml
        name: file
        services:
          a: {image: i, ports: ["8${P:-0}:8${Q}"], profiles: [x], labels: [overlaynet.service=a]}
          b: {image: i, ports: ["90:90"], profiles: [y]}
        ## docker-compose.override.yml
        services:
          a: {ports: ["[::1]:85:80"]}
          b: {profiles: !reset []}
        """)]
    [InlineData("", """
        ## .env
        X=81
        ## compose.yaml
        include: [sub/compose.yaml, {path: [two/a.yaml, two/b.yaml], env_file: two/vars}]
        services:
          web: {extends: {file: lib/base.yaml, service: mid}, ports: !override ["83:80"], networks: {default: {aliases: [own]}}}
          copy: {extends: plain, ports: !reset [], deploy: {labels: [b=2]}}
          plain: {image: i, ports: ["84:80"], deploy: {labels: {a: "1", b: "1"}, endpoint_mode: dnsrr}}
        ## lib/base.yaml
        services:
          mid: {extends: {file: root.yaml, service: root}, networks: {default: {aliases: [mid]}}}
        ## lib/root.yaml
        services:
          root: {image: i, ports: ["1:1"], networks: [default]}
        ## sub/.env
        X=1
        Y=82
        ## sub/compose.yaml
        name: ignored
        services: {sub: {image: i, ports: ["$X:$Y"], networks: [inner]}}
        networks: {inner: {driver: bridge, ipam: {config: [{subnet: 10.9.0.0/24}]}}}
        ## two/vars
        Z=86
        ## two/a.yaml
        services: {two: {image: i, ports: ["85:80"]}}
        ## two/b.yaml
        services: {two: {ports: ["$Z:80"]}}
        """)]
    public void Written_projects_mean_the_same(string flags, string files)
    {
        foreach (var file in $"\n{files}".Split("\n## ", StringSplitOptions.RemoveEmptyEntries).Select(file => file.Split('\n', 2)))
            Write(file[0], file[1] + "\n");
        Compare(flags.Split(' ', StringSplitOptions.RemoveEmptyEntries),
            [.. Directory.GetFiles(Project, "*compose*").OrderBy(file => file.Length)], areDefault: true);
    }

    [Fact]
    public void Generated_stacks_of_files_are_merged_alike()
    {
        var random = new Random(37);
        string One(params string[] values) => values[random.Next(values.Length)];
        string Maybe(string key, params string[] values) =>
            One("", $"{key}: {One(values)}, ", $"{key}: {One(values)}, ", $"{key}: {One("!reset", "!override")} {One(values)}, ");
        // No '!reset' of a single label: Compose ignores it once a merge has made the labels a list, and the import does not.
        string Service(int n) => "{image: i, "
            + Maybe("ports", $"['{n}80:80']", $"['{n}80:80', '127.0.0.1:{n}81:80']", $"[{{target: 80, published: {n}82}}]", "[]")
            + Maybe("networks", "[a]", "[b, a]", $"{{a: {{{Maybe("aliases", $"[x{n}]", $"[y{n}]")}}}}}", "{b: }")
            + $"deploy: {{{Maybe("labels", "[k=1, l]", "{k: two}", "{k: , m: x}")}}}, "
            + (n == 2 && random.Next(3) == 0 ? "extends: base, " : "") + "}";
        string Network(int n) => $"{{{Maybe("internal", "true", "false")}{Maybe("name", $"p{n}", $"q{n}")}"
            + Maybe("ipam", $"{{config: [{{subnet: 10.{n}.0.0/24}}]}}", $"{{config: [{{subnet: 10.{n}.1.0/24}}]}}") + "}";
        for (var round = 0; round < 15; round++)
        {
            Compare([], [.. Enumerable.Range(0, 3).Select(file => Write($"{file}.yaml", $$"""
                services:
                  one: {{Service(1)}}
                  two: {{Service(2)}}
                  base: {image: i, deploy: {labels: [base={{file}}]} }
                networks:
                  a: {{Network(1)}}
                  b: {{Network(2)}}
                """))], areDefault: false);
        }
    }

    private void Compare(string[] flags, string[] files, bool areDefault)
    {
        var (socket, generated) = (Path.Combine(_root, "absent.sock"), Path.Combine(_root, "generated.yaml"));
        JsonNode Config(IEnumerable<string> names) => JsonNode.Parse(ComposeProgram.Run(Project, socket,
            [.. flags, .. names.SelectMany(name => new[] { "-f", name }), "config", "--format", "json"]).Succeeded().Output)!;
        var written = Commands.Run("env", ["-C", Project, Path.Combine(Tree.Out, "overlaynet"), "--socket", socket, "import", "compose",
            .. flags, "--override", generated, .. areDefault ? [] : files]).Succeeded().Output;
        var (original, overridden) = (Config(areDefault ? [] : files), Config([.. files, generated]));

        var (expected, actual) = (Facts(original).ToList(), Facts(written, overridden).ToList());

        Assert.NotEmpty(expected);
        Assert.True(expected.ToHashSet().SetEquals(actual), $"only Compose: {string.Join(", ", expected.Except(actual))}\n" +
            $"only the import: {string.Join(", ", actual.Except(expected))}\n{string.Join("\n---\n", files.Select(File.ReadAllText))}");
    }

    private static IEnumerable<string> Facts(JsonNode config)
    {
        yield return $"project {config["name"]}";
        foreach (var network in Entries(config["networks"]).Select(entry => entry.Value!).Where(network => network["external"] is null))
            yield return $"network {network["name"]} {network["internal"]} {network["ipam"]?["config"]?[0]?["subnet"]}".Replace('_', '-');
        foreach (var (name, service) in Entries(config["services"]))
        {
            foreach (var port in Ports(name, service!))
                yield return port;
            foreach (var (key, attachment) in Entries(service!["networks"]))
            {
                var on = $"{name} on {config["networks"]![key]!["name"]!.ToString().Replace('_', '-')}";
                yield return $"{on} {service["deploy"]?["endpoint_mode"]}";
                yield return $"container {on}";
                foreach (var alias in attachment?["aliases"]?.AsArray() ?? [])
                    yield return $"{on} alias {alias}";
                // 'config' doubles dollar signs, so that its output can be read again.
                foreach (var (label, value) in Entries(service["deploy"]?["labels"]))
                    yield return $"{on} label {label}={value!.ToString().Replace("$$", "$", StringComparison.Ordinal)}";
            }
        }
    }

    private static IEnumerable<string> Facts(string written, JsonNode overridden)
    {
        var stream = new YamlStream();
        stream.Load(new StringReader(written));
        var file = stream.Documents[0].RootNode;
        yield return $"project {file["name"]}";
        foreach (var (name, network) in Objects(Find(file, "networks")))
            yield return $"network {name} {Find(network, "internal")} {Find(network, "subnet")}";
        foreach (var (name, service) in Objects(file["services"]))
        {
            var on = $"{name} on {service["network"]}";
            yield return $"{on} {Find(service, "endpoint-mode")}";
            foreach (var alias in Find(service, "aliases") as YamlSequenceNode ?? [])
                yield return $"{on} alias {alias}";
            foreach (var (label, value) in Objects(Find(service, "labels")))
                yield return $"{on} label {label}={value}";
            foreach (var port in (Find(service, "ports") as YamlSequenceNode ?? []).Select(port => $"{port}".Split('/')))
            {
                if (port[0].Split(':') is not [.. var address, var outer, var inner])
                    continue;
                // Compose lists the ports of a range one by one.
                var (published, target) = (Array.ConvertAll(outer.Split('-'), int.Parse), inner.Split('-').Select(int.Parse).First());
                for (var number = published[0]; number <= published[^1]; number++)
                    yield return $"{name} port {string.Join(':', address).Trim('[', ']')}:{number}:{target + number - published[0]}/" +
                        (port.ElementAtOrDefault(1) ?? "tcp");
            }
        }
        foreach (var (name, service) in Entries(overridden["services"]))
        {
            foreach (var port in Ports(name, service!))
                yield return port;
            foreach (var network in Entries(service!["networks"]).Select(entry => overridden["networks"]![entry.Key]!))
                yield return $"{(network["external"] is null ? "local" : "container")} " +
                    $"{service["labels"]?["overlaynet.service"]} on {network["name"]}";
        }
    }

    private static IEnumerable<string> Ports(string name, JsonNode service) => (service["ports"]?.AsArray() ?? [])
        .Select(port => $"{name} port {port!["host_ip"]}:{port["published"]}:{port["target"]}/{port["protocol"]}");

    private static JsonObject Entries(JsonNode? node) => node?.AsObject() ?? [];

    private static YamlNode? Find(YamlNode map, string key) =>
        ((YamlMappingNode)map).Children.TryGetValue(key, out var value) ? value : null;

    private static IEnumerable<(string Name, YamlNode Settings)> Objects(YamlNode? section) => section is YamlSequenceNode list
        ? list.Select(item => ($"{item["name"]}", item))
        : (section as YamlMappingNode ?? []).Select(entry => ($"{entry.Key}", entry.Value));

    private string Write(string name, string text)
    {
        var path = Path.Combine(Project, name);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        File.WriteAllText(path, text);
        return path;
    }
}
