namespace OverlayNet.Daemon.Machine;

/// <summary>The options in a container's resolv.conf, for whichever resolver library reads them.</summary>
/// <remarks>
/// To glibc, Go and c-ares, the timeout is that of one attempt, and the last one on the line counts: a lost query is repeated after a
/// second, five times. To musl it is that of the whole lookup, and the first one on the line counts (src/network/resolvconf.c,
/// res_msend.c): a second would be too short for slow names.
/// </remarks>
public static class ResolverOptions
{
    /// <param name="ndots">From <see cref="SearchList"/>.</param>
    public static string Line(params IEnumerable<string> ndots) => $"options {string.Join(' ', ndots)} timeout:5 attempts:5 timeout:1";
}
