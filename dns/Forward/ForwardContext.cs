namespace OverlayNet.Dns.Forward;

/// <summary>What all queries to upstream servers share.</summary>
internal sealed record ForwardContext(UpstreamClient Client, TimeProvider Time, DnsServerOptions Options)
{
    /// <summary>A server that answers nothing for this long is down, unless it is known to be slow.</summary>
    public TimeSpan SilenceTimeout => Options.UpstreamTry * 2;

    /// <summary>How long a healthy server may take for a query. The rest of the client's time is left for the next server.</summary>
    public TimeSpan PreferredTimeout => Options.ForwardTotal * 0.8;
}
