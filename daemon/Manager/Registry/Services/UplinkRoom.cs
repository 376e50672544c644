using OverlayNet.Contracts;
using OverlayNet.Vip.Ingress;

namespace OverlayNet.Daemon.Registry;

/// <summary>
/// Ports with the same numbers on different addresses need other numbers inside a node. Checking that they fit reads the whole network, so
/// a batch of changes checks a network at its first few changes, and once more at the end.
/// </summary>
internal static class UplinkRoom
{
    private const int MaxChecksPerBatch = 8;

    // The changes of the running batch, by network.
    private static readonly AsyncLocal<Dictionary<string, int>?> Changes = new();

    /// <summary>Checks one transaction's result, unless its batch will.</summary>
    /// <exception cref="RegistryException">Names the port.</exception>
    public static void Check(Snapshot before, Action<Snapshot.Builder> change, string networkId)
    {
        if (Changes.Value is { } changes && (changes[networkId] = changes.GetValueOrDefault(networkId) + 1) > MaxChecksPerBatch)
            return;
        before.IndexVipServices();
        if (ProblemOf(before.Edited(0, change), networkId) is { } problem)
            throw problem;
    }

    /// <param name="batch">Makes its transactions one after the other.</param>
    /// <returns>The batch's result, and a problem that its transactions have not reported.</returns>
    public static async Task<(T Result, RegistryException? Problem)> CheckBatchAsync<T>(Func<Task<T>> batch, Func<Snapshot> after)
    {
        // An async method restores its caller's value when it returns.
        var changes = Changes.Value = [];
        var result = await batch();
        return (result, changes.Where(network => network.Value > MaxChecksPerBatch).Select(network => ProblemOf(after(), network.Key))
            .FirstOrDefault(problem => problem is not null));
    }

    private static RegistryException? ProblemOf(Snapshot snapshot, string networkId)
    {
        if (!snapshot.Networks.TryGetValue(networkId, out var network))
            return null;
        var services = snapshot.ServicesOf(network).ToList();
        var forwarded = services.SelectMany(service => snapshot.VipsForwardingTo(service.Id)).DistinctBy(vip => vip.Id)
            .ToDictionary(vip => vip.Id, vip => vip.PortsByService());
        var ports = services.SelectMany(service => PortsOf(snapshot, service, forwarded)).ToList();
        var numbers = UplinkPorts.Assign([.. ports.Select(one => one.Port.AsVipPort())]);
        return Array.IndexOf(numbers, (ushort)0) is not (>= 0 and var index) ? null
            : Refuse.Conflict("no-room-for-ports", "ports", ports[index].Port.Mapping(),
                "the network publishes the same port numbers on another address, and has no free block of this size to tell them apart",
                "make one of the ranges smaller, or move one of the services to another network").HeldBy(ports[index].Owner);
    }

    /// <param name="forwarded">By the ids of the floating VIP and of the service.</param>
    private static IEnumerable<(ServicePort Port, string Owner)> PortsOf(Snapshot snapshot, Service service,
        Dictionary<string, ILookup<string?, FloatingVipPort>> forwarded) =>
        service.Ports.Where(port => port.Published != 0).Select(port => (Port: port, Owner: Kinds.Service.Key(service.Id))).Concat(
            from vip in snapshot.VipsForwardingTo(service.Id)
            from port in forwarded[vip.Id][service.Id]
            select (Port: port.AsServicePort(), Owner: Kinds.Vip.Key(vip.Id)))
        .DistinctBy(one => (one.Port.Protocol, one.Port.Published, one.Port.Target, one.Port.Count));
}
