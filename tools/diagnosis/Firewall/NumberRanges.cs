using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using OverlayNet.Contracts;
using static OverlayNet.Tools.Diagnosis.Firewall.RuleJson;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>A set of addresses or ports, as sorted ranges of numbers.</summary>
internal sealed class NumberRanges
{
    public NumberRanges(IEnumerable<(UInt128 First, UInt128 Last)> ranges)
    {
        foreach (var (first, last) in ranges.OrderBy(range => range.First))
        {
            if (All is [.., var before] && (first <= before.Last || first - 1 == before.Last))
                All[^1] = (before.First, UInt128.Max(before.Last, last));
            else
                All.Add((first, last));
        }
    }

    public List<(UInt128 First, UInt128 Last)> All { get; } = [];

    /// <returns>Whether the number is listed, and the last number after it with the same answer.</returns>
    public (bool IsListed, UInt128 Until) Find(UInt128 number)
    {
        var next = All.BinarySearch((number, UInt128.MaxValue)) is var found && found < 0 ? ~found : found + 1;
        return next > 0 && number <= All[next - 1].Last ? (true, All[next - 1].Last)
            : (false, next < All.Count ? All[next].First - 1 : UInt128.MaxValue);
    }

    /// <summary>Reads one value or the elements of a set, in nft's JSON.</summary>
    /// <param name="header">ip or ip6 for addresses, any other for ports.</param>
    /// <returns>Null: one of them is something else, such as the name of a port.</returns>
    public static NumberRanges? Of(JsonElement value, string header)
    {
        var ranges = Elements(value).Select(one => header is not ("ip" or "ip6") ? ParsePorts(one)
            : Parse(one, header == "ip" ? AddressFamily.InterNetwork : AddressFamily.InterNetworkV6)).ToList();
        return ranges.TrueForAll(range => range?.First <= range?.Last) ? new(ranges.Select(range => range!.Value)) : null;
    }

    /// <returns>Null: it is no address, range or prefix of the family.</returns>
    public static (UInt128 First, UInt128 Last)? Parse(JsonElement value, AddressFamily family)
    {
        if (value.ValueKind != JsonValueKind.Object)
            return AddressOf(value) is { } only ? (Prefixes.ToNumber(only), Prefixes.ToNumber(only)) : null;
        if (value.TryGetProperty("range", out var ends) && AddressOf(ends[0]) is { } first && AddressOf(ends[1]) is { } last)
            return (Prefixes.ToNumber(first), Prefixes.ToNumber(last));
        if (!value.TryGetProperty("prefix", out var parts) || AddressOf(parts.GetProperty("addr")) is not { } address
            || !parts.GetProperty("len").TryGetByte(out var length) || length > Prefixes.Bits(address))
            return null;
        var prefix = Prefixes.Of(address, length);
        return (Prefixes.ToNumber(prefix.BaseAddress), Prefixes.ToNumber(prefix.BaseAddress) + Prefixes.LastOffset(prefix));

        IPAddress? AddressOf(JsonElement text) => text.ValueKind == JsonValueKind.String
            && IPAddress.TryParse(text.GetString(), out var parsed) && parsed.AddressFamily == family ? parsed : null;
    }

    private static (UInt128 First, UInt128 Last)? ParsePorts(JsonElement value) =>
        value.ValueKind == JsonValueKind.Number && value.TryGetUInt16(out var port) ? (port, port)
        : Member(value, "range") is { } ends && ParsePorts(ends[0]) is { } from && ParsePorts(ends[1]) is { } to ? (from.First, to.Last)
        : null;

    private static IEnumerable<JsonElement> Elements(JsonElement value) =>
        value.ValueKind == JsonValueKind.Array ? value.EnumerateArray().SelectMany(Elements)
        : (Member(value, "set") ?? Member(Member(value, "elem"), "val")) is { } inner ? Elements(inner)
        : [value];
}
