using System.Text.Json.Nodes;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Import.Docker;
using OverlayNet.Tools.Output;
using OverlayNet.Tools.Projects;

namespace OverlayNet.UnitTests.Tools.Projects;

/// <summary>The hosts and steps of <c>compose up</c>. A container is written as its node, with - if old and ! if stopped.</summary>
public sealed class UpdatePlanTests
{
    private static readonly string[] Nodes = ["a", "b", "c"];

    [Theory]
    [InlineData(2, "", "start a container on a; start a container on b")]
    [InlineData(2, "c c", "")]
    [InlineData(3, "b c", "start a container on a")]
    [InlineData(1, "a b", "remove 1 on b")]
    [InlineData(2, "b- c-", "replace 0 on b; replace 1 on c")]
    [InlineData(1, "gone-", "replace 0 on gone with a container on a")]
    [InlineData(1, "a!", "start 0 on a")]
    [InlineData(2, "a-! a b-", "replace 2 on b; remove 0 on a")]
    [InlineData(2, "a- a b-", "replace 0 on a; replace 2 on b")]
    public void A_stateless_service_starts_first(int replicas, string present, string steps) =>
        Assert.Equal(steps, string.Join("; ", Plan(Service(replicas), Containers(present))));

    [Theory]
    [InlineData(1, "a-", "stop and replace 0 on a")]
    [InlineData(2, "a- a-", "stop and replace 0 on a; stop and replace 1 on a")]
    [InlineData(1, "b-", "remove 0 on b; start a container on a")]
    [InlineData(1, "a b", "remove 1 on b")]
    [InlineData(1, "a!", "start a container on a")]
    public void A_service_with_data_never_has_an_old_and_a_new_container_at_once(int replicas, string present, string steps) =>
        Assert.Equal(steps, string.Join("; ", Plan(Service(replicas, stopsFirst: true, nodes: ["a"]), Containers(present))));

    [Fact]
    public void An_update_that_is_interrupted_anywhere_keeps_its_capacity_and_its_hosts()
    {
        var random = new Random(96);
        for (var round = 0; round < 500; round++)
        {
            var containers = Containers(string.Join(' ', Enumerable.Range(0, random.Next(1, 6)).Select(_ => $"{Nodes[random.Next(3)]}-")));
            var (service, hosts) = (Service(containers.Count), containers.Select(one => one.Node).Order().ToList());
            for (var run = 0; Plan(service, containers) is [_, ..] steps; run++)
            {
                Assert.True(run < 100, "the update does not end");
                var actions = steps.SelectMany(step => Actions(step, containers)).Append(() => containers.RemoveAll(one => !one.IsRunning));
                foreach (var action in actions.Take(random.Next(1, 8)))
                {
                    action();
                    Assert.InRange(containers.Count(one => one.IsRunning), hosts.Count, hosts.Count + 1);
                }
            }
            Assert.Equal(hosts, containers.Where(one => one.Hash == "new").Select(one => one.Node).Order());
            Assert.Equal(hosts.Count, containers.Count);
        }

        IEnumerable<Action> Actions(UpdateStep step, List<Container> all)
        {
            if (step is StartStep start)
            {
                var added = start.Existing
                    ?? new Container($"n{random.Next()}", "n", step.Node, "web") { Hash = "new", Status = "created" };
                if (start.Existing is null)
                    yield return () => all.Add(added);
                yield return () => all[all.IndexOf(added)] = added with { Status = "running" };
            }
            foreach (var old in step.Old)
                yield return () => all[all.IndexOf(old)] = old with { Status = "exited" };
        }
    }

    [Fact]
    public void A_service_without_enough_hosts_is_refused()
    {
        Assert.Contains("only on gone, which is absent",
            Assert.Throws<CommandFailure>(() => Plan(Service(1, nodes: ["gone"]), [])).Message, StringComparison.Ordinal);
        var named = Service(4) with { Config = new("web", "i", "new") { IsOnePerHost = true } };
        Assert.Equal(2, Assert.Throws<CommandFailure>(() => Plan(named, [])).ExitCode);
    }

    [Theory]
    [InlineData("""{"volumes": [{"type": "bind", "source": "/a", "read_only": true}, {"type": "bind", "source": "/run/docker.sock"}]}""",
        null)]
    [InlineData("""{"ports": [{"target": 80}]}""", null)]
    [InlineData("""{"volumes": [{"type": "volume", "source": "v"}]}""", "writable mount")]
    [InlineData("""{"networks": {"n": {"ipv4_address": "10.0.0.9"}}}""", "static address")]
    [InlineData("""{"container_name": "web"}""", "container_name")]
    [InlineData("""{"ports": [{"target": 80, "published": "80"}]}""", "port")]
    [InlineData("""{"configs": [{"source": "c"}]}""", "no file")]
    [InlineData("""{"deploy": {"update_config": {"order": "stop-first"}}}""", "update_config")]
    public void Some_services_cannot_start_beside_their_old_container(string service, string? reason)
    {
        Assert.Equal(reason is null, Config(service).StopsFirst is null);
        Assert.Contains(reason ?? "", Config(service).StopsFirst ?? "", StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("""{"deploy": {"replicas": 3, "resources": {}}, "depends_on": {"db": {}}, "x-overlaynet": {"drain": "1s"}}""", true)]
    [InlineData("""{"environment": {"A": "1"}}""", false)]
    [InlineData("""{"deploy": {"resources": {"limits": {"cpus": 1}}}}""", false)]
    public void Only_what_concerns_a_container_replaces_it(string service, bool isSame) =>
        Assert.Equal(isSame, Config(service).Hash == Config("{}").Hash);

    private static ServiceConfig Config(string service) => ServiceConfig.Of(JsonNode.Parse($$"""
        {"name": "p", "services": {"web": {{service}} }, "volumes": {"v": {} }, "networks": {"n": {} }, "configs": {"c": {"content": "x"} } }
        """)!, "web");

    private static ProjectService Service(int replicas, bool stopsFirst = false, string[]? nodes = null) => new(
        new Workload(new Place("compose.yaml"), "web") { Replicas = replicas }, new Placement(nodes, replicas, true),
        new ServiceConfig("web", "i", "new") { StopsFirst = stopsFirst ? "it has data" : null });

    private static List<Container> Containers(string words) => [.. words.Split(' ', StringSplitOptions.RemoveEmptyEntries)
        .Select((word, index) => new Container($"{index}", $"{index}", word.TrimEnd('-', '!'), "web")
        {
            Hash = word.Contains('-') ? "old" : "new",
            Status = word.Contains('!') ? "exited" : "running",
        })];

    private static List<UpdateStep> Plan(ProjectService service, List<Container> containers) => UpdatePlan.Of(service,
        ReplicaSpread.Of([service], Nodes, containers.ToLookup(one => one.Service))["web"], containers, one => one.Hash == "new");
}
