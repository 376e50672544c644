namespace OverlayNet.Daemon.Machine;

/// <summary>
/// The options in a container's resolv.conf, for whichever resolver library reads them.
/// </summary>
/// <remarks>
/// <c>ndots:0</c>, as in Docker: 'web' is asked for as it stands, without a round through the search list.
/// <para>
/// To glibc, Go and c-ares a time-out is that of one try, and the last one on the line counts: a query that was lost is asked
/// again after a second, five times. To musl it is that of the whole look-up, in which it asks as often as there are attempts,
/// and the first one on the line counts (src/network/resolvconf.c, res_msend.c): a second would be too short for names that
/// take the upstream longer.
/// </para>
/// </remarks>
public static class ResolverOptions
{
    public const string Line = "options ndots:0 timeout:5 attempts:5 timeout:1";
}
