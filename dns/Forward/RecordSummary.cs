namespace OverlayNet.Dns.Forward;

/// <summary>What an answer says about the records of one name and type, reduced to hashes.</summary>
/// <param name="Owner">Hash of the lower-case name.</param>
/// <param name="Type"><see cref="NoName"/>: the name does not exist.</param>
/// <param name="Data">Sum of the hashes of the records' data; 0: there are none.</param>
internal readonly record struct RecordSummary(uint Owner, RrType Type, uint Data)
{
    public const RrType NoName = 0;

    private bool IsAlias => Type == RrType.CNAME && Data != 0;

    /// <summary>Whether both cannot be true of the same owner at the same time.</summary>
    public bool Contradicts(RecordSummary other) => Type == other.Type
        ? Data != other.Data
        // Some servers answer NXDOMAIN, and not an empty answer, for a type that a name lacks.
        : IsAlias || other.IsAlias || (Type == NoName && other.Data != 0) || (other.Type == NoName && Data != 0);
}
