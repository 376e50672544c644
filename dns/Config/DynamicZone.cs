using System.Net;

namespace OverlayNet.Dns;

/// <summary>A top-level domain whose answers are computed for each query, with a TTL of 0. Names of the cluster come first.</summary>
public interface IDynamicZone
{
    /// <summary>One label.</summary>
    string Domain { get; }

    /// <summary>Runs on the threads that answer all queries, so it must not block.</summary>
    ZoneAnswer Answer(ZoneQuery query);
}

/// <param name="Labels">In lower case, without the domain.</param>
/// <param name="Networks">The names of the client's networks; null: the client sees all.</param>
/// <param name="IsInternal">The client can reach nothing but its networks.</param>
public sealed record ZoneQuery(string[] Labels, RrType Type, IReadOnlyList<string>? Networks = null, bool IsInternal = false);

/// <param name="Records">In the same order for each query: the first ones are sent if not all fit, and the server shuffles them.</param>
public sealed record ZoneAnswer(Rcode Rcode, IReadOnlyList<ZoneRecord> Records);

public closed record ZoneRecord;

public sealed record AddressRecord(IPAddress Address) : ZoneRecord;

public sealed record AliasRecord(string Target) : ZoneRecord;

/// <param name="Addresses">The target's, for the additional section.</param>
public sealed record SrvRecord(string Target, int Port, int Weight, IReadOnlyList<IPAddress> Addresses) : ZoneRecord;
