namespace OverlayNet.RuntimeTests.Package;

internal static class HostFootprint
{
    /// <summary>Prints what a purge must leave as it was: files, units, links, routes, namespaces, tables, mounts, processes.</summary>
    public const string Script = """
        set +e
        find / -xdev \( -path /proc -o -path /sys -o -path /dev -o -path /root -o -path /tmp -o -path /var/log \
            -o -path /var/cache -o -path /var/lib/dpkg -o -path /run -o -path /etc/machine-id \) -prune \
            -o \( -name '*overlaynet*' -o -path '*overlaynet*' \) -print
        find /run -name '*overlaynet*' -not -path '/run/systemd/*' 2>/dev/null
        ls /run/netns 2>/dev/null
        ip -o link show | awk '{print $2}'
        ip -4 addr show | awk '/inet /{print $2}'
        ip -4 rule
        ip -4 route
        nft list tables
        grep -c overlaynet /proc/mounts
        ps -eo comm | grep overlaynet
        systemctl list-units --all --plain --no-legend 'overlaynet*'
        true
        """;
}
