using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Daemon.FloatingVips;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Reachability;

/// <summary>Sends <see cref="SegmentProbe"/>s from the host's namespace.</summary>
/// <param name="macs">Gets the MAC address that last answered each address.</param>
/// <param name="gateways">A router that does proxy ARP answers for every address, which is no conflict.</param>
internal sealed class SegmentProbeSender(HostView host, Dictionary<IPAddress, MacAddress> macs, IReadOnlySet<IPAddress> gateways)
    : IProbeSender<SegmentProbe>
{
    private readonly Dictionary<(string Interface, AddressFamily Family), NeighbourSocket> _links = [];
    private readonly Dictionary<IPAddress, EchoSocket> _echoSockets = [];
    private readonly List<SegmentProbe> _sent = [];

    public List<SegmentProbe> Send(List<SegmentProbe> probes) => probes.FindAll(TrySend);

    public IEnumerable<SegmentProbe> ReadAnswered()
    {
        var replies = _links.SelectMany(link => link.Value.ReadReplies(), (link, reply) => (link.Key.Interface, reply.Address, reply.Mac))
            .ToLookup(reply => (reply.Interface, reply.Address), reply => reply.Mac);
        var answered = _echoSockets.Values.SelectMany(socket => socket.ReadReplies()).Where(sequence => sequence < _sent.Count)
            .Select(sequence => _sent[sequence]).Where(probe => probe.Kind == SegmentProbeKind.Echo).ToList();
        // The gateways' replies before the conflicts that they explain.
        foreach (var probe in _sent.Where(probe => probe.Kind != SegmentProbeKind.Echo).Distinct().OrderBy(probe => probe.Kind))
        {
            // A holder with a macvlan answers from a MAC address that this host has too.
            foreach (var mac in replies[(probe.Interface, probe.Target)].Where(mac => probe.Kind == SegmentProbeKind.Neighbour
                || (host.Links.All(own => own.Mac != mac) && gateways.All(gateway => macs.GetValueOrDefault(gateway) != mac))))
            {
                macs[probe.Target] = mac;
                answered.Add(probe);
            }
        }

        return answered;
    }

    public void Dispose()
    {
        foreach (var socket in _links.Values.Concat<IDisposable>(_echoSockets.Values))
            socket.Dispose();
    }

    private bool TrySend(SegmentProbe probe)
    {
        try
        {
            if (probe.Kind == SegmentProbeKind.Echo)
                EchoSocketOf(probe.Source).Send(probe.Target, (ushort)_sent.Count);
            else
                LinkSocketOf(probe.Interface, probe.Target.AddressFamily).Ask(probe.Source, probe.Target);
            _sent.Add(probe);
            return true;
        }
        catch (KernelException)
        {
            // The interface or its address has just gone.
            return false;
        }
    }

    private EchoSocket EchoSocketOf(IPAddress source) =>
        _echoSockets.GetValueOrDefault(source) ?? (_echoSockets[source] = new EchoSocket(source, ReachabilityProbes.EchoIdentifier));

    private NeighbourSocket LinkSocketOf(string name, AddressFamily family) => _links.GetValueOrDefault((name, family))
        ?? (_links[(name, family)] = new NeighbourSocket(host.Require(name).Index, host.Require(name).Mac!.Value, family));
}
