using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Agent;

/// <summary>
/// What a node's <see cref="ReservePlan"/>s are made from, by network id. All networks are planned after every change of the registry, so
/// the node's objects are read once for all of them.
/// </summary>
/// <param name="committed">The registry.</param>
/// <param name="current">The registry with the node's uncommitted changes.</param>
internal sealed class ReserveInputs(Snapshot committed, Snapshot current, Node node, ReserveRecord record)
{
    public Snapshot Registry { get; } = committed;

    public Node Node { get; } = node;

    public bool IsEnabled { get; } = Reserves.IsEnabled(committed, node.Id);

    /// <summary>Oldest first.</summary>
    public ILookup<string, Reservation> Reservations { get; } = Reserves.Of(committed, node.Id).ToLookup(one => one.NetworkId);

    public ILookup<string, RestartClaim> Claims { get; } = record.Claims.ToLookup(claim => claim.NetworkId);

    public ILookup<string, IPAddress> Released { get; } = record.Released.ToLookup(one => one.NetworkId, one => one.Address);

    public ILookup<string, Endpoint> CommittedContainers { get; } = Containers(committed, node);

    public ILookup<string, Endpoint> RunningContainers { get; } = Containers(current, node);

    /// <summary>Those in which the node has a reservation or a claim, in the order of their ids.</summary>
    public IEnumerable<Network> Networks => Reservations.Select(network => network.Key).Union(Claims.Select(network => network.Key))
        .Order(StringComparer.Ordinal).Select(Registry.Networks.GetValueOrDefault).OfType<Network>();

    private static ILookup<string, Endpoint> Containers(Snapshot snapshot, Node node) =>
        snapshot.EndpointsOf(node).Where(endpoint => endpoint.Kind == EndpointKind.Container).ToLookup(endpoint => endpoint.NetworkId);
}
