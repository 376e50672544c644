using System.Net;
using System.Net.Sockets;
using System.Text;

namespace OverlayNet.Dns.Answer;

/// <summary>An <see cref="IDynamicZone"/> on one listener: which names are its own, and its answers in wire form.</summary>
/// <param name="forwarded">Domains that the operator has given to other servers.</param>
/// <param name="isOnlyZone">The listener serves nothing else, and shows every client the whole zone.</param>
internal sealed class DynamicZoneView(IDynamicZone zone, DomainSet forwarded, bool isOnlyZone)
{
    private const int MaxPointer = 0x3fff, Pointer = 0xc000, Priority = 1, RecordHeadSize = 12;

    public ZoneInfo Info { get; } = new(zone.Domain, zone.Domain, negativeTtl: 0);

    public bool IsOnlyZone => isOnlyZone;

    public bool Contains(ReadOnlySpan<byte> name) => name.EndsWith(Info.Domain) && DnsName.IsAtOrBelow(name, Info.Domain);

    public bool Owns(ReadOnlySpan<byte> name) => Contains(name) && !forwarded.Covers(name);

    public ZoneAnswer Answer(ReadOnlySpan<byte> name, RrType type, Scope scope)
    {
        var labels = new List<string>();
        for (; name.Length > Info.Domain.Length; name = name[(name[0] + 1)..])
            labels.Add(Encoding.UTF8.GetString(name.Slice(1, name[0])));
        var networks = isOnlyZone || scope.IsNode ? null : Array.ConvertAll(scope.Views[..^1], view => view.Name);
        return zone.Answer(new ZoneQuery([.. labels], type, networks, scope.InternalOnly));
    }

    /// <summary>
    /// Appends the first records that fit, in random order, and then as many of their targets' addresses as fit. They are always the
    /// same ones, because a proxy replaces its servers whenever the set changes.
    /// </summary>
    /// <param name="position">The end of the question; afterwards, of the records.</param>
    public static (int Answers, int Additionals) Write(IReadOnlyList<ZoneRecord> records, Span<byte> packet, ref int position)
    {
        var (writer, room, answers, additionals) = (new MessageWriter(), packet.Length - position, 0, 0);
        var targets = new Dictionary<string, (int At, IReadOnlyList<IPAddress> Addresses)>();
        var left = room;
        foreach (var (record, (type, data)) in records.Select(record => (record, Wire: Encode(record)))
            .TakeWhile(one => (left -= RecordHeadSize + one.Wire.Data.Length) >= 0).Shuffle())
        {
            TryAdd(Header.Size, type, data);
            answers++;
            if (record is SrvRecord service)
                targets.TryAdd(service.Target, (position + writer.Length - data.Length + (3 * sizeof(ushort)), service.Addresses));
        }
        foreach (var (at, addresses) in targets.Values.Where(target => target.At <= MaxPointer))
            additionals += addresses.Count(address => TryAdd(at, TypeOf(address), address.GetAddressBytes()));
        writer.Written.CopyTo(packet[position..]);
        position += writer.Length;
        return (answers, additionals);

        bool TryAdd(int ownerAt, RrType type, byte[] data)
        {
            var start = writer.Length;
            writer.U16(Pointer | ownerAt);
            writer.U16((int)type);
            writer.U16(ClassCode.In);
            writer.U32(0);
            writer.U16(data.Length);
            writer.Bytes(data);
            if (writer.Length > room)
                writer.Truncate(start);
            return writer.Length > start;
        }
    }

    private static (RrType Type, byte[] Data) Encode(ZoneRecord record) => record switch
    {
        AddressRecord(var address) => (TypeOf(address), address.GetAddressBytes()),
        SrvRecord(var target, var port, var weight, _) =>
            (RrType.SRV, [0, Priority, (byte)(weight >> 8), (byte)weight, (byte)(port >> 8), (byte)port, .. DnsName.Encode(target)]),
        AliasRecord(var target) => (RrType.CNAME, DnsName.Encode(target)),
    };

    private static RrType TypeOf(IPAddress address) => address.AddressFamily == AddressFamily.InterNetwork ? RrType.A : RrType.AAAA;
}
