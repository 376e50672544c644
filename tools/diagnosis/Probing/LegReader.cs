using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Kernel.Tracing;
using OverlayNet.Tools.Diagnosis.Firewall;
using OverlayNet.Tools.Diagnosis.Readings;

namespace OverlayNet.Tools.Diagnosis.Probing;

/// <summary>Combines the evidence of one namespace into a <see cref="ProbeLeg"/>. The most specific source names the cause.</summary>
/// <param name="hasClash">Meanwhile, conntrack has failed to insert an entry.</param>
internal sealed class LegReader(ProbeNamespace place, NetworkNamespace netns, NamespaceReading reading, RuleEvidence rules,
    XfrmEvidence xfrm, bool hasClash)
{
    private readonly RouteEvidence _routes = new(place, netns, reading);

    /// <param name="expected">The packet that this namespace should have sent, in case no hook saw it.</param>
    public ProbeLeg Read(ProbeLeg leg, IReadOnlyList<TraceStep> steps, IReadOnlyList<DroppedPacket> drops, FlowTuple? expected)
    {
        var drop = drops.Count > 0 ? drops[0] : null;
        var reason = drop is null ? null : DropReasons.Explain(drop, place);
        if (steps is not [.., var last])
            return leg with { Stop = (expected is { } unsent ? _routes.Lookup(unsent).Failure ?? xfrm.Stop(unsent) : null) ?? reason };

        // A chain of type route looks the route up again after it has set a mark, and drops the packet if there is none.
        var routed = last.Hook == "output" ? last : steps.LastOrDefault(step => step is { Hook: "prerouting" or "output", EndsHook: true });
        var route = routed is null ? null
            : _routes.Lookup(routed.Packet.Flow, routed.Hook == "output" ? 0 : routed.Packet.Input, routed.Event.Mark);
        var stop = rules.Stop(steps, leg.IsReply) ?? xfrm.Stop(last.Packet.Flow) ?? (last == routed ? route?.Failure : null) ?? reason;
        if (!leg.IsReply && last is { Hook: "input", EndsHook: true, Packet.Flow.Protocol: FilteredPacket.Tcp })
            stop ??= Backlog(last.Packet.Flow);
        // This happens after the last hook, and with a source port by which the probe is no longer recognised.
        if (hasClash && leg is { IsReply: false, IsTunnelled: false } && last is { Hook: "postrouting", EndsHook: true }
            && !last.Packet.Flow.Source.Equals(steps[0].Packet.Flow.Source) && Tracked(steps[0].Packet.Flow) is null)
            stop ??= new ProbeCause($"dropped by source NAT, which has no free port at {last.Packet.Flow.Source} (counter insert_failed)",
                $"give the NAT rule more ports or addresses, and find the other connections with '{place.Enter}conntrack -L'");
        var hasLeft = stop is null && last is { Hook: "postrouting", EndsHook: true } or { Hook: "egress" };
        var device = last.Packet.Output != 0 ? last.Packet.Output : last.Packet.Input;
        if (hasLeft && route?.Route is { } taken)
            stop = NeighbourEvidence.Stop(place, netns, reading, device, taken.Gateway ?? last.Packet.Flow.Destination);
        string?[] facts =
        [
            route?.Text, leg.IsTunnelled ? null : Tracked(steps[0].Packet.Flow), .. rules.Changes(steps),
            drop is not null && stop != reason ? $"drop reason {drop.Reason}" : null,
        ];
        return leg with
        {
            LastSeen = $"hook {last.Hook} on {reading.NameOf(device)}, as {Describe(last.Packet.Flow)}",
            LastSource = last.Packet.Flow.Source,
            HasLeft = hasLeft,
            Stop = stop,
            Diversion = rules.Diversion(steps, leg)
                ?? (routed is { Hook: "output" } ? Detour(route!, routed.Packet.Flow.Destination) : null),
            Facts = [.. facts.OfType<string>()],
        };
    }

    public static string Describe(FlowTuple flow) => flow.Protocol is FilteredPacket.Tcp or FilteredPacket.Udp
        ? $"{new IPEndPoint(flow.Source, flow.SourcePort)} > {new IPEndPoint(flow.Destination, flow.DestinationPort)}"
        : $"{flow.Source} > {flow.Destination}";

    /// <summary>A listener with a full queue ignores new connections, and most kernels give no drop reason for that.</summary>
    private ProbeCause? Backlog(FlowTuple flow) => SocketTable.Tcp(netns)
        .Where(socket => socket.Port == flow.DestinationPort && socket.Takes(flow.Destination) && socket.Queued > 0)
        .Select(socket => new ProbeCause($"not answered by {SocketTable.OwnerOf(socket.Inode) ?? "the server"}, " +
            $"which has {Output.Text.Number(socket.Queued)} connection(s) waiting in its accept queue",
            "check whether that process is stopped, paused, hung or overloaded")
        { IsBareReason = true, IsBacklog = true }).FirstOrDefault();

    /// <summary>A container's route that takes a packet away from the link on which its destination is.</summary>
    private ProbeCause? Detour(RouteLookup lookup, IPAddress destination)
    {
        var links = reading.Addresses.Where(entry => NetworkPrefix.Containing(entry.Address, entry.PrefixLength).Contains(destination))
            .Select(entry => entry.Interface).ToList();
        return !place.IsHost && links is [var own, ..] && lookup.Route is { Type: RouteType.Unicast, Interface: not 0 and var taken }
            && !links.Contains(taken)
            ? new ProbeCause($"sent through {reading.NameOf(taken)} instead of {reading.NameOf(own)} by the {lookup.Text}",
                $"exclude the network's subnet from that route; see '{place.Enter}ip rule' and '{place.Enter}ip route show table all'")
            : null;
    }

    private string? Tracked(FlowTuple flow)
    {
        try
        {
            using var conntrack = Conntrack.Open(netns);
            return conntrack.Find(flow) is not { } entry ? null
                : $"conntrack {(entry.HasReply ? "has seen" : "waits for")} the reply {Describe(entry.Reply)}";
        }
        catch (KernelException)
        {
            // The kernel has no conntrack.
            return null;
        }
    }
}
