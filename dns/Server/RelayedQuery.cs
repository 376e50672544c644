using OverlayNet.Dns.Answer;

namespace OverlayNet.Dns.Server;

/// <summary>A redirected query that the client's own resolver may have to answer.</summary>
/// <param name="Name">In lower-case wire form.</param>
/// <param name="Neighbours">Null: any name may be a neighbour's.</param>
internal readonly record struct RelayedQuery(byte[] Packet, bool IsTcp, WithheldAnswer Withheld = WithheldAnswer.None,
    byte[]? Name = null, NeighbourTable? Neighbours = null);
