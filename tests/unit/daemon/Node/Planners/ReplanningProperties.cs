using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Overlay;
using OverlayNet.Vip;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Planners;

/// <summary>Planners take over what did not change. The result must be that of planning everything anew.</summary>
public sealed class ReplanningProperties
{
    private static readonly JsonSerializerOptions Json = new() { Converters = { new IPAddressConverter(), new IPNetworkConverter() } };

    [Fact]
    public void After_any_change_a_plan_from_the_last_one_equals_a_fresh_one()
    {
        var (random, now) = (new Random(24), DateTimeOffset.UnixEpoch);
        var node = new NodeFacts(NodeA, IPAddress.Parse("192.0.2.1"), 1500, 4789, []);
        var dns = new DnsPlanner();
        var snapshot = With([Own(NodeA, 2)]);
        var second = snapshot.Services.Values.First() with { Id = "second", Name = "second", Vip4 = IPAddress.Parse("10.10.0.200") };
        snapshot = snapshot.Apply(new WatchMessage { Revision = snapshot.Revision + 1, Changes = [new() { Service = second }] });
        (PlanInput, OverlayConfig)? overlay = null;
        (PlanInput, VipConfig)? vip = null;
        for (var step = 0; step < 3000; step++)
        {
            now += TimeSpan.FromSeconds(1);
            var number = (byte)random.Next(10, 16);
            var endpoint = Endpoint($"e{number}", number % 2 == 0 ? NodeA : NodeB, number);
            var change = random.Next(14) switch
            {
                0 => new RegistryChange { DeletedKind = "endpoint", DeletedId = endpoint.Id },
                1 => new() { Service = second with { SlowStartSeconds = random.Next(2) * 6 } },
                2 => new() { Node = snapshot.Nodes[NodeB] with { Availability = (NodeAvailability)random.Next(3) } },
                3 => new() { Endpoint = endpoint with { ServiceId = null } },
                4 => new(),
                5 => new() { Endpoint = endpoint with { ServiceId = second.Id } },
                6 => new() { Endpoint = endpoint with { FurtherServices = [new FurtherService { ServiceId = second.Id }] } },
                7 => new() { Endpoint = Endpoint(endpoint.Id, NodeB, (byte)(number + 100)) },
                _ => new()
                {
                    Endpoint = snapshot.Endpoints.GetValueOrDefault(endpoint.Id, endpoint) with
                    {
                        State = (EndpointState)random.Next(7),
                        StateSinceUnixMs = now.ToUnixTimeMilliseconds(),
                    },
                },
            };
            snapshot = snapshot.Apply(new WatchMessage { Revision = snapshot.Revision + 1, Changes = [change] });
            // A busy node applies several revisions at once.
            if (random.Next(3) == 0)
                continue;
            HashSet<string> gone = random.Next(5) == 0 ? ["e12"] : [];

            var input = new PlanInput(snapshot, node, now) { Suppressed = gone };
            overlay = (input, OverlayPlanner.Plan(input, overlay));
            vip = (input, VipPlanner.Plan(input, vip));

            Same(OverlayPlanner.Plan(input), overlay.Value.Item2);
            Same(VipPlanner.Plan(input), vip.Value.Item2);
            Same(new DnsPlanner().Plan(input), dns.Plan(input));
        }
    }

    private static void Same<T>(T fresh, T replanned) =>
        Assert.Equal(JsonSerializer.Serialize(fresh, Json), JsonSerializer.Serialize(replanned, Json));
}
