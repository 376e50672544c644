using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.RemoteDiagnosis;

/// <summary>
/// What another node may have this one send and watch. It can neither scan through this node nor watch its traffic. Pure.
/// </summary>
internal static class ProbeRequestRules
{
    private const int MaxProbes = 512, MaxPlaces = 4;

    /// <exception cref="RegistryException">400: it asks for more.</exception>
    public static void Check(ProbeRequest request, Node caller, IEnumerable<Service> services, IEnumerable<FloatingVip> vips)
    {
        if (request.Send.Count > MaxProbes || request.Send.Contains(null))
            throw Invalid("send", request.Send.Count, $"give at most {MaxProbes} probes, none of them null");
        if (request.Watch is { } watch)
        {
            if (watch.Places.Count is 0 or > MaxPlaces || watch.Places.Contains(null))
                throw Invalid("watch.places", watch.Places.Count, $"give 1 to {MaxPlaces} places, none of them null");
            CheckMark("watch.probe.mark", watch.Probe);
        }
        var published = services.SelectMany(service => service.Ports).Select(port => port.Published).Where(port => port > 0);
        var configured = published.Append(caller.ApiPort).Select(port => new ProbePacket(ProbeProtocol.Tcp, null, caller.Address, port))
            .Concat(vips.SelectMany(VipProbes.Of)).ToHashSet();
        foreach (var probe in request.Send)
        {
            if (probe.Mark != 0)
                CheckMark("send.mark", probe);
            if (!configured.Contains(probe with { Mark = 0 }))
                throw Invalid("send", $"{probe.Destination} port {probe.Port}",
                    "probe a floating VIP, or the API port or a published TCP port of the calling node");
        }
    }

    private static void CheckMark(string field, ProbePacket probe)
    {
        if (probe.Mark is < ProbePacket.MinMark or > IPEndPoint.MaxPort)
            throw Invalid(field, probe.Mark, $"give a number from {ProbePacket.MinMark} to {IPEndPoint.MaxPort}");
    }

    private static RegistryException Invalid(string field, object value, string remedy) =>
        Refuse.Invalid("invalid-probe", field, value.ToString(), "this node does not take part in such a probe", remedy);
}
