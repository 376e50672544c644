using System.Net;
using OverlayNet.Kernel;

namespace OverlayNet.Overlay;

/// <summary>Which of a network's traffic leaves from a floating VIP, and where this node sends it.</summary>
/// <param name="Senders">A container may be in several.</param>
/// <param name="Known">All local MACs whose groups are known. Any other sender reaches none of the destinations.</param>
/// <param name="Excluded">The cluster's own addresses, which no destination covers.</param>
/// <param name="Routes">For each floating VIP.</param>
public sealed record EgressConfig(
    IReadOnlyList<EgressSenders> Senders, IReadOnlyList<MacAddress> Known, IReadOnlyList<IPNetwork> Excluded,
    IReadOnlyList<EgressRoute> Routes);

/// <summary>The local containers of one group.</summary>
/// <param name="Refused">Destinations in a family of which the floating VIP has no address.</param>
public sealed record EgressSenders(IReadOnlyList<MacAddress> Macs, IReadOnlyList<IPNetwork> Destinations, IReadOnlyList<IPNetwork> Refused);

/// <param name="Holder">The holder's <see cref="OverlayNetwork.Ingress"/>, which may be this node's; null: nobody holds it.</param>
public sealed record EgressRoute(IReadOnlyList<IPNetwork> Destinations, NodeEndpoint? Holder);

/// <summary>A floating VIP that this node may hold, and the destinations for which a network uses it.</summary>
/// <param name="Addresses">One for each family among the destinations.</param>
/// <param name="Interface">The host's interface that has them.</param>
public sealed record EgressExit(IReadOnlyList<IPAddress> Addresses, string Interface, IReadOnlyList<IPNetwork> Destinations);
