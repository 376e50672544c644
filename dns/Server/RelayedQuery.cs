using OverlayNet.Dns.Answer;

namespace OverlayNet.Dns.Server;

/// <summary>A redirected query that the client's own resolver may have to answer.</summary>
/// <param name="IsNoNeighbour">See <see cref="NeighbourTable.Excludes"/>.</param>
internal readonly record struct RelayedQuery(byte[] Packet, bool IsTcp, WithheldAnswer Withheld, bool IsNoNeighbour);
