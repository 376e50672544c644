using OverlayNet.Dns.Answer;
using OverlayNet.Dns.InKernel;

namespace OverlayNet.Dns.Server;

/// <summary>
/// Gives the kernel an answer, together with the others that a C library needs for the same lookup: the other address family, and the
/// name with the first search domain. A name then works without the daemon, whichever program asked for it first. For one thread.
/// </summary>
/// <param name="processor">Makes those other answers; not the one that answers clients.</param>
internal sealed unsafe class KernelLearner(KernelAnswers kernel, QueryProcessor processor)
{
    private readonly byte[] _packet = new byte[DnsLimits.PlainUdp + QueryProcessor.Slack];

    /// <inheritdoc cref="KernelAnswers.Version"/>
    public int Version => kernel.Version;

    /// <param name="version">What <see cref="Version"/> was before the answer was made.</param>
    /// <param name="answered">Has just written an answer that <see cref="QueryProcessor.IsLasting"/>.</param>
    public void Learn(int version, QueryProcessor answered, in ClientAddress client, ListenerView view)
    {
        if (!Put(version, answered, view))
            return;
        var name = answered.Query.Name;
        var domain = view.Zone.SearchDomain;
        var labels = name[..^(DnsName.IsAtOrBelow(name, domain) ? domain.Length : 1)];
        foreach (var type in (ReadOnlySpan<RrType>)[RrType.A, RrType.AAAA])
        {
            Ask(version, labels, [0], type, client, view);
            Ask(version, labels, domain, type, client, view);
        }
    }

    private void Ask(int version, ReadOnlySpan<byte> labels, ReadOnlySpan<byte> domain, RrType type, in ClientAddress client,
        ListenerView view)
    {
        var end = Header.Size + labels.Length + domain.Length;
        _packet.AsSpan(0, end + 4).Clear();
        _packet[Header.QdCount + 1] = 1;
        labels.CopyTo(_packet.AsSpan(Header.Size));
        domain.CopyTo(_packet.AsSpan(Header.Size + labels.Length));
        (_packet[end + 1], _packet[end + 3]) = ((byte)type, (byte)ClassCode.In);
        fixed (byte* packet = _packet)
        {
            if (processor.Process(packet, end + 4, tcp: false, client, view, again: true) > 0 && processor.IsLasting)
                Put(version, processor, view);
        }
    }

    private bool Put(int version, QueryProcessor from, ListenerView view) => kernel.Learn(version, from.Scope!.KernelNumber,
        from.Query.Type, from.Query.Name, from.LastingRecord.IsEmpty ? view.Zone.ShortSoa : from.LastingRecord);
}
