using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Planners;

/// <summary>
/// The addresses that this node's uncommitted endpoints use while other nodes still associate them with a different container. Requests
/// from those nodes would reach the wrong application, so they are blocked. Pure.
/// </summary>
/// <param name="ByNetwork">By the network's id.</param>
public sealed record ReusedAddresses(IReadOnlyDictionary<string, InboundBlock> ByNetwork)
{
    public static ReusedAddresses None { get; } = new(new Dictionary<string, InboundBlock>());

    /// <param name="predecessors">By the id of an uncommitted endpoint, the committed endpoints that had one of its addresses.</param>
    public static ReusedAddresses Of(IEnumerable<Endpoint> uncommitted, ILookup<string, Endpoint> predecessors) => new(uncommitted
        .SelectMany(one => predecessors[one.Id].Where(old => !IsSameContainer(old, one)), (one, old) => (New: one, Old: old))
        .GroupBy(pair => pair.New.NetworkId)
        .ToDictionary(network => network.Key, network => new InboundBlock(
            network.SelectMany(pair => Reserves.AddressesOf(pair.New).Intersect(Reserves.AddressesOf(pair.Old))).ToHashSet(),
            network.Where(pair => pair.New.Mac == pair.Old.Mac).Select(pair => MacAddress.Parse(pair.New.Mac)).ToHashSet())));

    /// <summary>False until Docker has said which container an endpoint belongs to.</summary>
    public static bool IsSameContainer(Endpoint old, Endpoint endpoint) => old.Id == endpoint.Id
        || (RuntimeLabels.IsConfiguredByRuntime(endpoint)
            ? endpoint.Labels.TryGetValue(RuntimeLabels.DockerContainer, out var id)
                && id == old.Labels.GetValueOrDefault(RuntimeLabels.DockerContainer)
            : endpoint.RestartName is not null && endpoint.RestartName == old.RestartName);

    public bool Equals(ReusedAddresses? other) => ByNetwork.Count == other?.ByNetwork.Count
        && ByNetwork.All(network => network.Value == other.ByNetwork.GetValueOrDefault(network.Key));

    public override int GetHashCode() => ByNetwork.Count;
}
