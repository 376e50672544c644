using OverlayNet.Contracts;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary>
/// With <c>no_accept</c> or in strict mode, keepalived's firewall rules keep the host's own sockets from answering on the addresses. A
/// floating VIP always accepts, so notify scripts install the same rules.
/// </summary>
internal static class AcceptFilter
{
    /// <param name="name">Of the floating VIP.</param>
    public static IEnumerable<VipNotifyScript> Scripts(string name, IEnumerable<string> addresses)
    {
        var table = $"table inet no_accept_{name.Replace('-', '_')}";
        var remove = $"add {table}; delete {table}";
        var drops = addresses.Select(text => text.Split('/')[0])
            .Select(address => $"{(address.Contains(':', StringComparison.Ordinal) ? "ip6" : "ip")} daddr {address} drop;");
        var install = $"{remove}; {table} {{ chain input {{ type filter hook input priority -1; " +
            $"icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert }} accept; {string.Join(' ', drops)} }}; }}";
        // A node is a backup before it becomes the master, so the rules are there before the addresses.
        return [Script(VipNotifyState.Backup, install), Script(VipNotifyState.Master, install), Script(VipNotifyState.Stop, remove)];
    }

    private static VipNotifyScript Script(VipNotifyState state, string rules) =>
        new() { State = state, Command = CommandSyntax.Join(["nft", rules]), User = "root" };
}
