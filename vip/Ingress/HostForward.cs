using System.Net;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Vip.Ingress;

/// <summary>Ports of the host, in one address family, that lead to a network's uplink.</summary>
/// <param name="Inside">Where the first of them leads.</param>
internal sealed record HostForward(PortRange Ports, IPEndPoint Inside, Publication Publication)
{
    private static readonly IPNetwork Loopback4 = IPNetwork.Parse("127.0.0.0/8"), Loopback6 = IPNetwork.Parse("::1/128");

    /// <summary>It is on chosen addresses, where it takes precedence over a port on all addresses.</summary>
    internal bool IsScoped => Publication.Port.On is { PrefixLength: > 0 };

    /// <summary>The part of a port on all addresses that is on the loopback addresses. A process that listens there keeps it.</summary>
    internal bool IsLoopbackPart => !IsScoped && Ports.On is not null;

    /// <summary>It is on a floating VIP, and applies only while that is among the <see cref="HeldAddresses"/>.</summary>
    internal bool NeedsHeldAddress { get; init; } = Publication.IsFloating || Publication.Port.IsOnFloatingVip;

    /// <summary>Of other hosts, only those on the address's own link reach it. An allowlist takes the place of this rule.</summary>
    internal bool IsBoundToLink { get; init; } = Publication is { IsFloating: false, Port.On.PrefixLength: > 0, Service.AllowFrom.Count: 0 }
        && !IPAddress.IsLoopback(Publication.Port.On.Value.BaseAddress);

    /// <summary>New connections are dropped, so that their clients try again, while the balancer is not yet ready for it.</summary>
    internal bool IsSuspended { get; init; }

    /// <summary>Not every client that can reach the host may use it.</summary>
    internal bool IsRestricted => Publication.Service.AllowFrom.Count > 0 || (IsScoped && !Publication.IsFloating);

    /// <summary>Whether both let the same clients through to the same ports of the uplink, whichever service answers there.</summary>
    internal bool HasSameRules(HostForward other) => Ports == other.Ports && Inside.Equals(other.Inside)
        && Publication.Service.AllowFrom.SequenceEqual(other.Publication.Service.AllowFrom);

    /// <summary>Whether both lead to the same service by the same ports of the uplink, whichever clients they let through.</summary>
    internal bool HasSameService(HostForward other) => Ports == other.Ports && Inside.Equals(other.Inside)
        && Publication.Service.Id == other.Publication.Service.Id;

    /// <summary>Whether both use a port of the uplink, for different services.</summary>
    internal bool Contests(HostForward other) => Ports.Protocol == other.Ports.Protocol
        && Inside.Port < other.Inside.Port + other.Ports.Count && other.Inside.Port < Inside.Port + Ports.Count
        && Publication.Service.Id != other.Publication.Service.Id;

    internal static IPNetwork LoopbackOf(NfFamily family) => family == NfFamily.IPv4 ? Loopback4 : Loopback6;

    /// <param name="inside">The address of one family at the network's end of the uplink.</param>
    internal static IEnumerable<HostForward> Of(Publication publication, IPAddress inside)
    {
        var (port, family) = (publication.Port, inside.AddressFamily);
        if (publication.Inside == 0 || (port.On is { } on && on.BaseAddress.AddressFamily != family)
            || (port.PublishHostOnly
                && !publication.Service.RealServers.Any(server => server.Local && server.AddressIn(family) is not null)))
            return [];
        IPNetwork?[] scopes = port.On is { PrefixLength: > 0 } ? [port.On] : [null, LoopbackOf(IngressTables.FamilyOf(inside))];
        return scopes.Select(scope => new HostForward(new PortRange(port.Protocol, scope, port.Published, port.Count),
            new IPEndPoint(inside, publication.Inside), publication));
    }

    /// <summary>The parts that remain without some of its ports.</summary>
    internal IEnumerable<HostForward> Without(IEnumerable<ushort> held)
    {
        int first = Ports.First;
        foreach (var end in held.Select(port => (int)port).Distinct().Order().Append(Ports.First + Ports.Count))
        {
            if (end > first)
                yield return new HostForward(Ports with { First = (ushort)first, Count = end - first }, Target(first), Publication);
            first = end + 1;
        }
    }

    internal IPEndPoint Target(int port) => new(Inside.Address, Inside.Port + port - Ports.First);
}
