using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Contracts.EndpointState;
using static OverlayNet.UnitTests.Daemon.Registry.TestRegistry;

namespace OverlayNet.UnitTests.Daemon.Backends;

/// <summary>
/// A service with a container, a container that has it as a further service, an external backend and a backend in a peer cluster. The
/// expected results are derived from the manual's rules, without the product's code. Backends are known by their addresses.
/// </summary>
/// <param name="Imported">False: the peer is for failover.</param>
/// <param name="Drained">The node of the further container is drained.</param>
internal sealed record BackendScenario(EndpointState First, EndpointState Further, EndpointState External, EndpointState Peer,
    bool Imported, bool Drained, int PanicPercent)
{
    public const string FirstAddress = "10.96.0.20", FurtherAddress = "10.96.0.21", ExternalAddress = "2001:db8::9",
        PeerAddress = "248.0.8.2";

    public static readonly string[] Addresses = [FirstAddress, FurtherAddress, ExternalAddress, PeerAddress];

    public string[] Own => Addresses[..3];

    public PeerRoutes Routes => Peer == Unreachable ? new(PeerRoutes.Untried.Chosen.Add(("p", "w1"), null), []) : PeerRoutes.Untried;

    public List<string> Candidates => [.. Own.Where(
        one => StateOf(one) is Healthy or Recovering or Unhealthy or Unreachable && !(Drained && one == FurtherAddress))];

    public bool OwnPanic => Passing.Count < Candidates.Count
        && (Passing.Count == 0 || 100 * Passing.Count < PanicPercent * Candidates.Count);

    /// <summary>What clients get that do not use the service VIP.</summary>
    public List<string> Direct => OwnPanic ? Candidates : Passing;

    public List<string> ViaVip => UsesPeer ? [PeerAddress] : Direct;

    public bool InPanic => UsesPeer ? Peer == Unhealthy : OwnPanic;

    public int Total => Imported ? 4 : 3;

    public int HealthyCount => Addresses.Take(Total).Count(one => HealthOf(one) is Healthy or Recovering);

    public int FailingCount => Addresses.Take(Total).Count(one => HealthOf(one) is Unhealthy or Unreachable);

    private List<string> Passing => Candidates.FindAll(one => StateOf(one) is Healthy or Recovering);

    private bool UsesPeer => (Peer == Healthy && (OwnPanic || Direct.Count == 0)) || (Peer == Unhealthy && Direct.Count == 0);

    /// <summary>Each state for all own backends at once, with each state of the peer; then random mixtures.</summary>
    public static IEnumerable<BackendScenario> Sample(int seed)
    {
        var (random, states) = (new Random(seed), Enum.GetValues<EndpointState>());
        EndpointState[] ofPeer = [Healthy, Unhealthy, Draining, Unreachable];
        return states.SelectMany(_ => ofPeer, (own, peer) => Make(own, own, own, peer))
            .Concat(Enumerable.Range(0, 120).Select(_ => Make(OneOf(states), OneOf(states), OneOf(states), OneOf(ofPeer))));

        T OneOf<T>(params T[] choices) => choices[random.Next(choices.Length)];

        BackendScenario Make(EndpointState first, EndpointState further, EndpointState external, EndpointState peer) =>
            new(first, further, external, peer, OneOf(true, false), OneOf(true, false, false), OneOf(0, 70));
    }

    public static int PortOf(string address) => address == ExternalAddress ? 9090 : 8080;

    public override string ToString() =>
        $"{First}, {Further}, {External}, {Peer}; imported {Imported}, drained {Drained}, panic {PanicPercent}";

    public EndpointState StateOf(string address) => new[] { First, Further, External, Peer }[Array.IndexOf(Addresses, address)];

    public EndpointState HealthOf(string address) =>
        Drained && address == FurtherAddress && Further is Healthy or Recovering ? Draining : StateOf(address);

    public BackendOrigin OriginOf(string address) => address switch
    {
        ExternalAddress => BackendOrigin.External,
        PeerAddress => Imported ? BackendOrigin.Import : BackendOrigin.Failover,
        _ => BackendOrigin.Container,
    };

    /// <summary>The effective weight while it is eligible.</summary>
    public int WeightOf(string address) =>
        address == PeerAddress ? 13 : ((2 * Array.IndexOf(Addresses, address)) + 1) * (StateOf(address) == Recovering ? 4 : 8);

    public Snapshot Build()
    {
        var tunnel = new NodeTunnel { Active = new(1, Convert.ToBase64String(new byte[32]), 7374) };
        var service = Service() with
        {
            Health = new HealthCheck { Kind = CheckKind.Tcp, PanicPercent = PanicPercent, EjectPercent = 10 },
            Backends =
            [
                new()
                {
                    Host = ExternalAddress,
                    Port = 9090,
                    Weight = 5,
                    DrainingSinceUnixMs = External == Draining ? 1 : 0,
                    Servers = [new() { Address = IPAddress.Parse(ExternalAddress), State = Checked(External), RampEighths = 4 }],
                },
            ],
            Peering = new()
            {
                ExportedTo = ["west"],
                Imported = Imported,
                Remotes = [new("west", "app/theirs", [new(1, Peer == Draining ? 0 : 13)], Panic: Peer == Unhealthy)],
            },
        };
        var further = Endpoint("further", NodeB, 21, Further is Draining or Maintenance ? Further : Healthy, "other") with
        {
            FurtherServices = [new() { ServiceId = Web, State = Checked(Further), Weight = 3, RampEighths = 4 }],
        };
        var start = With([Registry.TestRegistry.Own(NodeA, 2), Registry.TestRegistry.Own(NodeB, 3), further,
            Endpoint("first", NodeA, 20, First) with { RampEighths = 4 }],
            services: [service, Service() with { Id = "other", Name = "other", Vip4 = IPAddress.Parse("10.96.0.11") }]).ToContract();
        return Snapshot.From(start with
        {
            Nodes = [.. start.Nodes.Select(node => node with
            {
                Features = [NodeTunnel.Feature],
                Tunnel = tunnel,
                Availability = Drained && node.Id == NodeB ? NodeAvailability.Drain : NodeAvailability.Active,
            })],
            Peers =
            [
                new()
                {
                    Id = "p",
                    Name = "west",
                    Allow = "read",
                    SecretHash = "",
                    NodeNumbers = new Dictionary<string, int> { [NodeA] = 1, [NodeB] = 2 },
                    Numbers = new Dictionary<string, int> { [Net] = 1, [Web] = 2 },
                    Site = new("", ["198.51.100.1:7373"],
                        [new("w1", "west1", 1, IPAddress.Parse("198.51.100.1"), tunnel, false, [new(1, 7)])],
                        [new("app/theirs", 2, 7, true, true, ["8080/tcp"])]),
                },
            ],
        });
    }

    /// <summary>Draining is stored apart from the result of health checks.</summary>
    private static EndpointState Checked(EndpointState state) => state == Draining ? Healthy : state;
}
