namespace OverlayNet.Dns.Answer;

/// <summary>What a query shows about the program that sent it, where that decides how a list of addresses is answered.</summary>
internal enum ClientKind
{
    Other,

    /// <summary>UDP without EDNS: a C library, BusyBox or nginx.</summary>
    Plain,

    /// <summary>glibc with <c>options edns0</c>, which Docker copies from a host with systemd-resolved.</summary>
    Glibc,

    /// <summary>A payload size that only HAProxy uses: a small one, or its largest. It discards truncated address answers.</summary>
    HAProxy,

    /// <summary>UDP with another payload size and no cookie: Go, a forwarder, or HAProxy if it keeps its socket.</summary>
    Edns,
}

internal static class ClientKinds
{
    /// <summary>RESOLV_EDNS_BUFFER_SIZE in glibc's resolv/resolv-internal.h.</summary>
    private const int GlibcUdpSize = 1200;

    public static ClientKind Of(in ParsedQuery query, bool tcp) =>
        tcp || query.Type == (ushort)RrType.ANY || (query.HasOpt && query.CookieLength != 0) ? ClientKind.Other
        : !query.HasOpt ? ClientKind.Plain
        : query.UdpSize == GlibcUdpSize ? ClientKind.Glibc
        : query.UdpSize is < GlibcUdpSize or DnsLimits.MaxUdp ? ClientKind.HAProxy
        : ClientKind.Edns;
}
