using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Changes of a floating VIP that every node has to learn of. Pure.</summary>
internal static class VipMemberChanges
{
    /// <summary>
    /// Refuses a change that an unreachable or older node would miss. In plain VRRP that node would become a second master; as the
    /// holder of a fenced floating VIP it would keep a removed address.
    /// </summary>
    public static void RequireEverybody(Snapshot snapshot, FloatingVip before, FloatingVip after, Func<Node, bool> isUnreachable)
    {
        if (before.Mode == FloatingVipMode.Fenced)
        {
            if (!before.AllAddresses.SequenceEqual(after.AllAddresses) && NewCapabilities.OlderNode(snapshot) is { } older)
                throw Refuse.Conflict("node-too-old", "addresses", string.Join(", ", after.AllAddresses),
                    $"node '{older.Name}' runs an earlier release, which cannot change the addresses of a fenced floating VIP",
                    "upgrade that node first, or create another floating VIP");
            return;
        }
        (string Field, string? Value) form = before.Version != after.Version ? ("version", Names.Text(after.Version))
            : before.AuthPass != after.AuthPass ? ("authPass", null)
            : before.Unicast != after.Unicast ? ("unicast", after.Unicast ? "true" : "false")
            : after.Version == 2 && before.AdvertMs != after.AdvertMs ? ("advertMs", Names.Text(after.AdvertMs))
            : ("", null);
        if (form.Field.Length > 0 && FloatingVipRules.Members(snapshot, before).FirstOrDefault(isUnreachable) is { } away)
            throw Refuse.Conflict("node-away", form.Field, form.Value,
                $"node '{away.Name}' is unreachable and would miss this change; " +
                    "it would then reject the other nodes' VRRP advertisements and become a second master",
                "start the daemon on that node, or remove the node, and try again");
    }
}
