using System.Security.Cryptography;

namespace OverlayNet.Dns.Forward;

/// <summary>What is asked upstream; equal queries share one answer.</summary>
/// <param name="Name">Lower-case wire name with the root octet.</param>
/// <param name="Type">Asked type.</param>
/// <param name="DnssecOk">The client's DO bit (RFC 3225).</param>
/// <param name="CheckingDisabled">The client's CD bit (RFC 4035 §3.2.2).</param>
/// <param name="WantsAuthentic">The client's AD bit (RFC 6840 §5.7).</param>
internal sealed record UpstreamQuery(byte[] Name, RrType Type, bool DnssecOk, bool CheckingDisabled, bool WantsAuthentic)
{
    /// <summary>The longest OPT record that is sent: root owner, type, size, flags and no options.</summary>
    private const int OptSize = 11;

    public byte[] Encode() => Encode(QuestionForm.Full);

    /// <summary>Encodes with an unguessable id and, when wanted, random letter case.</summary>
    public byte[] Encode(QuestionForm form)
    {
        var message = new byte[Header.Size + Name.Length + 4 + (form.Edns ? OptSize : 0)];
        RandomNumberGenerator.Fill(message.AsSpan(0, 2));
        message[Header.Flags1] = Header.Rd;
        message[Header.Flags2] = (byte)((CheckingDisabled ? Header.Cd : 0) | (WantsAuthentic ? Header.Ad : 0));
        message[Header.QdCount + 1] = 1;
        var name = message.AsSpan(Header.Size, Name.Length);
        Name.CopyTo(name);
        if (form.MixedCase)
            MixCase(name);
        var at = Header.Size + Name.Length;
        message[at] = (byte)((int)Type >> 8);
        message[at + 1] = (byte)Type;
        message[at + 3] = (byte)ClassCode.In;
        if (!form.Edns)
            return message;
        message[Header.ArCount + 1] = 1;
        message[at + 6] = (byte)RrType.OPT;
        message[at + 7] = DnsLimits.EdnsUdp >> 8;
        message[at + 8] = DnsLimits.EdnsUdp & 0xFF;
        message[at + 11] = DnssecOk ? (byte)0x80 : (byte)0;
        return message;
    }

    private static void MixCase(Span<byte> name)
    {
        Span<byte> coins = stackalloc byte[DnsLimits.NameLength];
        RandomNumberGenerator.Fill(coins[..name.Length]);
        for (var i = 0; i < name.Length; i++)
        {
            if (name[i] is >= (byte)'a' and <= (byte)'z' && (coins[i] & 1) != 0)
                name[i] ^= 0x20;
        }

        // A short name may draw no capital at all, and would be asked without the guard.
        if (!name.ContainsAnyInRange((byte)'A', (byte)'Z') && name.IndexOfAnyInRange((byte)'a', (byte)'z') is >= 0 and var first)
            name[first] ^= 0x20;
    }

    public bool Equals(UpstreamQuery? other) =>
        other is not null && Type == other.Type && DnssecOk == other.DnssecOk && CheckingDisabled == other.CheckingDisabled
        && WantsAuthentic == other.WantsAuthentic && Name.AsSpan().SequenceEqual(other.Name);

    public override int GetHashCode()
    {
        var hash = default(HashCode);
        hash.AddBytes(Name);
        hash.Add(Type);
        hash.Add(DnssecOk);
        return hash.ToHashCode();
    }
}
