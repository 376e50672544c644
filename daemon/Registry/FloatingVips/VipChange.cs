using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>What a floating VIP is after a change of some of its settings. Pure.</summary>
internal static class VipChange
{
    /// <summary>The request that would make the VIP as it is to be: what is not named is as it was.</summary>
    public static VipCreateRequest Merge(FloatingVip vip, VipUpdateRequest request)
    {
        if (request is { Unicast: false } && (request.Partners?.Count ?? vip.Partners.Count) > 0)
            throw Refuse.Invalid("invalid-field", "unicast", "false",
                "the floating VIP has partners (VRRP routers outside the cluster), which require unicast",
                "remove the partners as well: --partner ''");
        var service = request.Service is null ? vip.ServiceId : Text(request.Service);
        return new VipCreateRequest
        {
            Name = vip.Name,
            Addresses = request.Addresses ?? [.. vip.Addresses],
            Excluded = request.Excluded ?? [.. vip.Excluded],
            Routes = request.Routes ?? [.. vip.Routes],
            Rules = request.Rules ?? [.. vip.Rules],
            Vrid = vip.Vrid,
            Interface = vip.Interface,
            Mode = vip.Mode,
            NodeLabels = request.NodeLabels ?? new(vip.NodeLabels),
            AdvertMs = request.AdvertMs ?? vip.AdvertMs,
            Version = request.Version ?? vip.Version,
            // Partners alone made it unicast.
            Unicast = request.Unicast ?? (vip.Unicast && !(vip.Partners.Count > 0 && request.Partners is { Count: 0 })),
            Partners = request.Partners ?? [.. vip.Partners.Select(partner => partner.ToString())],
            AuthPass = request.AuthPass is null ? vip.AuthPass : Text(request.AuthPass),
            MessageChecksum = request.MessageChecksum ?? vip.MessageChecksum,
            StartupDelayMs = request.StartupDelayMs ?? vip.StartupDelayMs,
            AnnounceMs = request.AnnounceMs ?? vip.AnnounceMs,
            Profile = vip.Profile,
            StoreLoss = vip.StoreLoss,
            Preempt = request.Preempt ?? vip.Preempt,
            PreemptDelayMs = request.PreemptDelayMs ?? vip.PreemptDelayMs,
            SyncGroup = vip.SyncGroup,
            Tracks = request.Tracks,
            Notify = request.Notify is null ? vip.Notify : Text(request.Notify),
            NotifyStates = request.NotifyStates ?? new(vip.NotifyStates),
            ScriptUser = request.ScriptUser is null ? vip.ScriptUser : Text(request.ScriptUser),
            Macvlan = vip.Macvlan,
            Service = service,
            Ports = request.Ports
                ?? (service is null
                    ? []
                    : [.. vip.Ports.Select(
                        port => $"{Names.Text(port.Port)}:{Names.Text(port.Target)}/{port.Protocol.ToString().ToLowerInvariant()}")]),
            Labels = request.Labels ?? new(vip.Labels),
        };
    }

    /// <param name="asked">What <see cref="Merge"/> gave, parsed.</param>
    public static FloatingVip Apply(FloatingVip before, FloatingVip asked, VipUpdateRequest request) => before with
    {
        Addresses = asked.Addresses,
        Excluded = asked.Excluded,
        Routes = asked.Routes,
        Rules = asked.Rules,
        NodeLabels = asked.NodeLabels,
        AdvertMs = asked.AdvertMs,
        Version = asked.Version,
        Unicast = asked.Unicast,
        Partners = asked.Partners,
        AuthPass = asked.AuthPass,
        MessageChecksum = asked.MessageChecksum,
        StartupDelayMs = asked.StartupDelayMs,
        AnnounceMs = asked.AnnounceMs,
        Preempt = asked.Preempt,
        PreemptDelayMs = asked.PreemptDelayMs,
        Tracks = request.Tracks is null ? before.Tracks : asked.Tracks,
        Notify = asked.Notify,
        NotifyStates = asked.NotifyStates,
        ScriptUser = asked.ScriptUser,
        ServiceId = asked.Ports.Count == 0 ? null : before.ServiceId,
        Ports = asked.Ports,
        Labels = asked.Labels,
    };

    /// <summary>The priorities as <c>vip create</c> takes them.</summary>
    public static List<string> PrioritiesOf(Snapshot snapshot, FloatingVip vip) =>
    [
        .. vip.Priorities.Where(entry => snapshot.Nodes.ContainsKey(entry.Key))
            .Select(entry => string.Create(CultureInfo.InvariantCulture, $"{entry.Key}={entry.Value}")),
        .. vip.Priority > 0 ? [Names.Text(vip.Priority)] : Array.Empty<string>(),
    ];

    /// <summary>
    /// Refuses what a node would have to hear of that cannot: plain VRRP in another form than the others' would make it a second owner, and
    /// a holder that goes on with an address that somebody else is given as well.
    /// </summary>
    public static void RequireEverybody(Snapshot snapshot, FloatingVip before, FloatingVip after)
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
        if (form.Field.Length > 0 && FloatingVipRules.Members(snapshot, before)
            .FirstOrDefault(node => node.State != NodeState.Ready) is { } away)
            throw Refuse.Conflict("node-away", form.Field, form.Value,
                $"node '{away.Name}' is unreachable and would miss this change; " +
                    "it would then reject the other nodes' VRRP advertisements and become a second master",
                "start the daemon on that node, or remove the node, and try again");
    }

    private static string? Text(string given) => given.Length == 0 ? null : given;
}
