using System.Text.Json;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>Evaluates matches on TCP flags. The first packet of a connection has SYN, and a later one ACK. Pure.</summary>
internal static class TcpFlagMatch
{
    private const int Syn = 2, Ack = 0x10, All = 0x3f;
    private static readonly string[] Names = ["fin", "syn", "rst", "psh", "ack", "urg", "ecn", "cwr"];

    /// <summary>The value of <c>tcp flags</c> or <c>tcp flags &amp; MASK</c>; null: it is another expression.</summary>
    public static int? Of(JsonElement left, bool isFirst) => left.ValueKind != JsonValueKind.Object ? null
        : left.TryGetProperty("&", out var operands) ? Of(operands[0], isFirst) & Bits(operands[1])
        : left.TryGetProperty("payload", out var payload) && payload.TryGetProperty("field", out var field)
            && (payload.GetProperty("protocol").GetString(), field.GetString()) == ("tcp", "flags") ? isFirst ? Syn : Ack
        : null;

    /// <returns>Null: it cannot be decided.</returns>
    public static bool? Compare(int flags, string? op, JsonElement right) => Bits(right) is not { } bits ? null : op switch
    {
        "==" => flags == bits,
        "!=" => flags != bits,
        "in" => (flags & bits) != 0,
        "!" => (flags & bits) == 0,
        _ => null,
    };

    private static int? Bits(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Number when value.TryGetInt32(out var bits) => bits,
        JsonValueKind.String when value.ValueEquals("all") => All,
        JsonValueKind.String when value.ValueEquals("none") => 0,
        JsonValueKind.String when Array.IndexOf(Names, value.GetString()) is >= 0 and var bit => 1 << bit,
        JsonValueKind.Array => value.EnumerateArray().Aggregate((int?)0, (bits, one) => bits | Bits(one)),
        JsonValueKind.Object when value.TryGetProperty("|", out var operands) => Bits(operands),
        _ => null,
    };
}
