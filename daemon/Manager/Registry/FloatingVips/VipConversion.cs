using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Turns a plain VRRP floating VIP into a fenced one. Pure.</summary>
internal static class VipConversion
{
    /// <summary>The notify state of a fenced floating VIP that means the same as each VRRP state.</summary>
    private static readonly Dictionary<string, string> States = new() { ["active"] = "holder", ["backup"] = "fenced" };

    /// <returns>The floating VIP in the mode that an update asks for, before the update's other settings are applied.</returns>
    /// <exception cref="RegistryException">The conversion is not possible, or would not be safe now.</exception>
    public static FloatingVip Apply(Snapshot snapshot, FloatingVip vip, VipSpec spec, Func<Node, bool> isUnreachable)
    {
        var mode = (spec as VipUpdateRequest)?.Mode ?? (spec as VipCreateRequest)?.Mode ?? vip.Mode;
        if (mode == vip.Mode)
            return vip;
        if (mode != FloatingVipMode.Fenced)
            throw Refuse.Conflict("unchangeable", "mode", "vrrp", "a fenced floating VIP cannot be converted to plain VRRP",
                $"remove the floating VIP ('overlaynet floating-vip rm {vip.Name}') and create it with --mode vrrp");
        if (NewCapabilities.OlderNode(snapshot, NewCapabilities.VipMigrationFeature) is { } older)
            throw Refuse.Conflict("node-too-old", "mode", "fenced",
                $"node '{older.Name}' runs an earlier release, which would drop the addresses during the conversion",
                "upgrade that node first");
        if (FloatingVipRules.Members(snapshot, vip).FirstOrDefault(isUnreachable) is { } away)
            throw Refuse.Conflict("node-away", "mode", "fenced",
                $"node '{away.Name}' is unreachable and would go on with plain VRRP, so the floating VIP could have two owners",
                "start the daemon on that node, or remove the node, and try again");
        return Fenced(vip, keepsStates: spec.NotifyStates is null);
    }

    /// <summary>Another floating VIP of the sync group that is being converted.</summary>
    /// <exception cref="RegistryException">It has a setting that only plain VRRP has.</exception>
    public static FloatingVip OfGroupMember(FloatingVip vip)
    {
        if (VipSettings.PlainSetting(vip) is var (field, option, empty))
            throw Refuse.Conflict("sync-group-differs", field, vip.Name,
                $"floating VIP '{vip.Name}' in the same sync group uses {option}, which applies only to plain VRRP",
                $"clear it first: overlaynet floating-vip update {option} {empty} {vip.Name}");
        return Fenced(vip, keepsStates: true);
    }

    private static FloatingVip Fenced(FloatingVip vip, bool keepsStates)
    {
        if (keepsStates && vip.NotifyStates.Keys.FirstOrDefault(state => !States.ContainsKey(state)) is { } state)
            throw Refuse.Invalid("invalid-field", "notifyStates", state,
                $"floating VIP '{vip.Name}' has a notify program for this state, which a fenced floating VIP does not have",
                "replace its --notify programs; the fenced states are fenced, candidate, holder and unfenced");
        return vip with
        {
            Mode = FloatingVipMode.Fenced,
            Converted = true,
            NotifyStates = keepsStates ? vip.NotifyStates.ToDictionary(entry => States[entry.Key], entry => entry.Value) : vip.NotifyStates,
        };
    }
}
