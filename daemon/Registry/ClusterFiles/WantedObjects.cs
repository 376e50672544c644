using System.Globalization;
using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Objects of the registry as the requests that would make them. Pure; what has its initial value is left out.</summary>
internal static class WantedObjects
{
    /// <summary>The label by which the objects of one file, or of several that belong together, are known again.</summary>
    public const string SetLabel = "overlaynet.set";

    /// <summary>Everything that people make, in the order in which it can be made.</summary>
    public static List<WantedObject> All(Snapshot snapshot) =>
    [
        .. snapshot.Networks.Values.OrderBy(network => network.Name, StringComparer.Ordinal)
            .Select(network => new WantedObject { Network = Of(network) }),
        .. snapshot.Services.Values.OrderBy(service => service.Name, StringComparer.Ordinal)
            .ThenBy(service => snapshot.Networks[service.NetworkId].Name, StringComparer.Ordinal)
            .Select(service => new WantedObject { Service = Of(snapshot, service) }),
        .. snapshot.Vips.Values.OrderBy(vip => vip.Name, StringComparer.Ordinal)
            .Select(vip => new WantedObject { Vip = Of(snapshot, vip) }),
    ];

    public static NetworkCreateRequest Of(Network network) => new()
    {
        Name = network.Name,
        Subnet = network.Subnet4?.ToString(),
        Subnet6 = network.Subnet6?.ToString(),
        IpRange = network.IpRange4?.ToString(),
        Gateway = Unusual(network.Gateway4, network.Subnet4),
        Gateway6 = Unusual(network.Gateway6, network.Subnet6),
        // From there on they are chosen by the registry, and another cluster may have others.
        Vni = network.Vni < NetworkSpec.FirstAutomaticVni ? network.Vni : null,
        Mtu = network.Mtu,
        Internal = network.Internal,
        Encrypted = network.Encrypted,
        AllowOverlap = network.AllowOverlap,
        Labels = Labels(network.Labels),
    };

    public static ServiceCreateRequest Of(Snapshot snapshot, Service service) => new()
    {
        Name = service.Name,
        Network = snapshot.Networks[service.NetworkId].Name,
        Ports = List(service.Ports.Select(Port)),
        EndpointMode = service.EndpointMode,
        Vip = service.Vip4?.ToString(),
        Vip6 = service.Vip6?.ToString(),
        Aliases = List(service.Aliases),
        Scheduler = service.Scheduler == "wrr" ? null : service.Scheduler,
        AffinitySeconds = service.AffinitySeconds,
        Balancer = service.Balancer,
        PublishMode = service.Ports.FirstOrDefault()?.Mode ?? PublishMode.Ingress,
        PublishPolicy = service.PublishPolicy,
        DrainSeconds = service.DrainSeconds == 30 ? null : service.DrainSeconds,
        SlowStartSeconds = service.SlowStartSeconds,
        Health = HealthWords.Of(service.Health),
        LostAfter = Seconds(service.Disconnect?.LostAfterSeconds),
        OnReturn = service.Disconnect?.OnReturn is { } onReturn && onReturn != default ? onReturn : null,
        StopOnClientAfter = Seconds(service.Disconnect?.StopOnClientAfterSeconds),
        PublishNotReady = service.PublishNotReady ? true : null,
        Backends = List(service.Backends.Select(backend => backend.Spec())),
        Export = service.Peering is { ExportedTo: [_, ..] to } ? string.Join(',', to) : null,
        Import = PeeringRules.ImportOf(service),
        Failover = PeeringRules.FailoverOf(service),
        Labels = Labels(service.Labels),
    };

    public static VipCreateRequest Of(Snapshot snapshot, FloatingVip vip)
    {
        var service = vip.ServiceId is { } id ? snapshot.Services.GetValueOrDefault(id) : null;
        return new VipCreateRequest
        {
            Name = vip.Name,
            Addresses = [.. vip.Addresses],
            Excluded = List(vip.Excluded),
            Routes = List(vip.Routes),
            Rules = List(vip.Rules),
            Vrid = vip.Vrid,
            Interface = vip.Interface,
            Mode = vip.Mode,
            Priorities = List(Priorities(snapshot, vip)),
            NodeLabels = Labels(vip.NodeLabels),
            AdvertMs = vip.AdvertMs,
            Version = vip.Version,
            // Partners make it so by themselves.
            Unicast = vip.Unicast && vip.Partners.Count == 0,
            Partners = List(vip.Partners.Select(partner => partner.ToString())),
            AuthPass = vip.AuthPass,
            MessageChecksum = vip.MessageChecksum ? true : null,
            StartupDelayMs = vip.StartupDelayMs == 0 ? null : vip.StartupDelayMs,
            AnnounceMs = vip.AnnounceMs == 0 ? null : vip.AnnounceMs,
            Profile = vip.Profile,
            StoreLoss = vip.StoreLoss,
            Preempt = vip.Preempt,
            PreemptDelayMs = vip.PreemptDelayMs,
            SyncGroup = vip.SyncGroup,
            Tracks = List(vip.Tracks.Select(Track)),
            Notify = vip.Notify,
            NotifyStates = Labels(vip.NotifyStates),
            ScriptUser = vip.ScriptUser,
            Macvlan = vip.Macvlan,
            Service = service?.Name,
            Network = service is null ? null : snapshot.Networks[service.NetworkId].Name,
            Ports = List(
                vip.Ports.Select(
                    port => $"{(port.Port == port.Target ? "" : $"{Names.Text(port.Port)}:")}{Names.Text(port.Target)}{Protocol(port.Protocol)}")),
            Labels = Labels(vip.Labels),
        };
    }

    /// <summary>Everything that a request for a new service says, for one that is there: what it does not name gets its initial
    /// value.</summary>
    public static ServiceUpdateRequest Update(ServiceCreateRequest wanted, IReadOnlyDictionary<string, string> before) => new()
    {
        Ports = wanted.Ports ?? [],
        PublishMode = wanted.PublishMode,
        EndpointMode = wanted.EndpointMode,
        Vip = wanted.Vip,
        Vip6 = wanted.Vip6,
        Aliases = wanted.Aliases ?? [],
        Scheduler = wanted.Scheduler ?? "",
        AffinitySeconds = wanted.AffinitySeconds,
        Balancer = wanted.Balancer,
        PublishPolicy = wanted.PublishPolicy,
        DrainSeconds = wanted.DrainSeconds ?? 30,
        SlowStartSeconds = wanted.SlowStartSeconds,
        Health = wanted.Health ?? ["none"],
        PublishNotReady = wanted.PublishNotReady ?? false,
        Backends = wanted.Backends ?? [],
        Export = wanted.Export ?? "",
        Import = wanted.Import ?? "",
        Failover = wanted.Failover ?? "",
        LostAfter = wanted.LostAfter ?? "0",
        OnReturn = wanted.OnReturn ?? default(OnReturn),
        StopOnClientAfter = wanted.StopOnClientAfter ?? "0",
        Labels = WithSet(wanted.Labels, before.GetValueOrDefault(SetLabel)),
    };

    /// <inheritdoc cref="Update(ServiceCreateRequest, IReadOnlyDictionary{string, string})"/>
    public static VipUpdateRequest Update(VipCreateRequest wanted, IReadOnlyDictionary<string, string> before) => new()
    {
        Addresses = wanted.Addresses,
        Excluded = wanted.Excluded ?? [],
        Routes = wanted.Routes ?? [],
        Rules = wanted.Rules ?? [],
        Priorities = wanted.Priorities ?? [],
        NodeLabels = wanted.NodeLabels ?? [],
        AdvertMs = wanted.AdvertMs,
        Version = wanted.Version,
        Unicast = wanted.Unicast || wanted.Partners is { Count: > 0 },
        Partners = wanted.Partners ?? [],
        AuthPass = wanted.AuthPass ?? "",
        MessageChecksum = wanted.MessageChecksum ?? false,
        StartupDelayMs = wanted.StartupDelayMs ?? 0,
        AnnounceMs = wanted.AnnounceMs ?? 0,
        Preempt = wanted.Preempt,
        PreemptDelayMs = wanted.PreemptDelayMs,
        Tracks = wanted.Tracks ?? [],
        Notify = wanted.Notify ?? "",
        NotifyStates = wanted.NotifyStates ?? [],
        ScriptUser = wanted.ScriptUser ?? "",
        Service = wanted.Service ?? "",
        Network = wanted.Network,
        Ports = wanted.Ports ?? [],
        Labels = WithSet(wanted.Labels, before.GetValueOrDefault(SetLabel)),
    };

    public static Dictionary<string, string> WithSet(Dictionary<string, string>? labels, string? set)
    {
        var all = new Dictionary<string, string>(labels ?? []);
        all.Remove(SetLabel);
        if (set is not null)
            all[SetLabel] = set;
        return all;
    }

    private static Dictionary<string, string>? Labels(IReadOnlyDictionary<string, string> labels) =>
        labels.Where(label => label.Key != SetLabel).OrderBy(label => label.Key, StringComparer.Ordinal)
            .ToDictionary() is { Count: > 0 } own ? own : null;

    private static List<string>? List(IEnumerable<string> items) => items.ToList() is { Count: > 0 } list ? list : null;

    private static string? Unusual(IPAddress? gateway, IPNetwork? subnet) =>
        gateway is null || subnet is null || gateway.Equals(Prefixes.At(subnet.Value, 1)) ? null : gateway.ToString();

    private static string? Seconds(int? seconds) => seconds is > 0 ? $"{Names.Text(seconds.Value)}s" : null;

    private static string Port(ServicePort port) =>
        $"{(port.Name is null ? "" : $"{port.Name}=")}{(port.Published == 0 ? "" : $"{Names.Text(port.Published)}:")}{Names.Text(port.Target)}{Protocol(port.Protocol)}";

    private static string Protocol(PortProtocol protocol) => protocol == PortProtocol.Udp ? "/udp" : "";

    private static IEnumerable<string> Priorities(Snapshot snapshot, FloatingVip vip)
    {
        var own = vip.Priorities.Where(entry => snapshot.Nodes.ContainsKey(entry.Key))
            .Select(entry => (snapshot.Nodes[entry.Key].Name, Priority: entry.Value)).ToList();
        foreach (var (name, priority) in own.OrderByDescending(entry => entry.Priority).ThenBy(entry => entry.Name, StringComparer.Ordinal))
            yield return $"{name}={Names.Text(priority)}";
        if (vip.Priority != (own.Count > 0 && vip.NodeLabels.Count == 0 ? 0 : 100))
            yield return Names.Text(vip.Priority);
    }

    private static string Track(VipTrack track)
    {
        var usual = new VipTrack { Target = track.Target };
        string Setting(string name, int value, int initial) =>
            value == initial ? "" : string.Create(CultureInfo.InvariantCulture, $",{name}={value}");
        return $"{track.Kind.ToString().ToLowerInvariant()}:{track.Target}{Setting("weight", track.Weight, usual.Weight)}{Setting("interval", track.IntervalMs, usual.IntervalMs)}"
            + $"{Setting("timeout", track.TimeoutMs, usual.TimeoutMs)}{Setting("rise", track.Rise, usual.Rise)}{Setting("fall", track.Fall, usual.Fall)}";
    }
}
