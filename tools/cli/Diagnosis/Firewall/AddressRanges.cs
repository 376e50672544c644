using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Tools.Diagnosis.Firewall;

/// <summary>The addresses of a blocklist or allowlist, as sorted ranges of numbers.</summary>
internal sealed class AddressRanges
{
    private readonly List<UInt128> _firsts = [], _lasts = [];

    public AddressRanges(IEnumerable<(UInt128 First, UInt128 Last)> ranges)
    {
        foreach (var (first, last) in ranges.OrderBy(range => range.First))
        {
            if (_lasts is [.., var end] && (first <= end || first - 1 == end))
            {
                _lasts[^1] = UInt128.Max(end, last);
                continue;
            }
            _firsts.Add(first);
            _lasts.Add(last);
        }
    }

    /// <returns>Whether the address is listed, and the last address after it with the same answer.</returns>
    public (bool IsListed, UInt128 Until) Find(UInt128 address)
    {
        var at = _lasts.BinarySearch(address) is var found && found < 0 ? ~found : found;
        return at == _lasts.Count ? (false, UInt128.MaxValue) : _firsts[at] <= address ? (true, _lasts[at]) : (false, _firsts[at] - 1);
    }

    /// <summary>Reads one value or the elements of a set, in nft's JSON. An element that is no address of the family is null.</summary>
    public static IEnumerable<(UInt128 First, UInt128 Last)?> ParseAll(JsonElement value, AddressFamily family) => value.ValueKind switch
    {
        JsonValueKind.Array => value.EnumerateArray().SelectMany(element => ParseAll(element, family)),
        JsonValueKind.Object when value.TryGetProperty("set", out var set) => ParseAll(set, family),
        JsonValueKind.Object when value.TryGetProperty("elem", out var element) => ParseAll(element.GetProperty("val"), family),
        _ => [Parse(value, family)],
    };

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
}
