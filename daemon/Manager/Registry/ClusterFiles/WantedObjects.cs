using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Objects of the registry as the requests that would make them. Pure; what has its initial value is left out.</summary>
internal static class WantedObjects
{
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

    public static NetworkCreateRequest Of(Network network) =>
        Export(NetworkOptions.Set, network, new NetworkCreateRequest { Name = network.Name }) with
        {
            Gateway = Unusual(network.Gateway4, network.Subnet4),
            Gateway6 = Unusual(network.Gateway6, network.Subnet6),
            // An allocated VNI may be taken in another cluster.
            Vni = network.VniGiven || network.Vni < NetworkSettings.FirstAutomaticVni ? network.Vni : null,
        };

    public static ServiceCreateRequest Of(Snapshot snapshot, Service service) =>
        Export(ServiceOptions.Set, ImportSettings.Own(service), new ServiceCreateRequest
        {
            Name = service.Name,
            Network = snapshot.Networks[service.NetworkId].Name,
            Health = HealthWords.Of(service.Health),
            Import = PeeringRules.ImportOf(service),
            Failover = PeeringRules.FailoverOf(service),
        });

    public static VipCreateRequest Of(Snapshot snapshot, FloatingVip vip)
    {
        var service = vip.ServiceId is { } id ? snapshot.Services.GetValueOrDefault(id) : null;
        var priorities = FloatingVipRules.PrioritySpecs(snapshot, vip).ToList();
        if (priorities.Count == 1 || vip.NodeLabels.Count > 0)
            priorities.Remove(Names.Text(VipOptions.Set.Defaults.Priority));
        return Export(VipOptions.Set, vip, new VipCreateRequest
        {
            Name = vip.Name,
            Vrid = vip.Vrid,
            Interface = vip.Interface,
            Priorities = priorities is [] ? null : priorities,
            NodeInterfaces = FloatingVipRules.InterfaceSpecs(snapshot, vip).ToList() is { Count: > 0 } interfaces ? interfaces : null,
            NotifyStates = Labels(vip.NotifyStates),
            Egress = VipEgress.Specs(snapshot, vip)?.Order(StringComparer.Ordinal).ToList(),
            Service = service?.Name,
            Network = service is null ? null : snapshot.Networks[service.NetworkId].Name,
        }) with
        {
            Ports = vip.Ports.Select(PortOf).OfType<string>().ToList() is { Count: > 0 } ports ? ports : null,
        };

        // A port whose own service was removed forwards nothing. Without its name, it would lead to the floating VIP's service.
        string? PortOf(FloatingVipPort port) => port.ServiceId is null ? port.Spec()
            : snapshot.Services.GetValueOrDefault(port.ServiceId) is { } own
                ? $"{port.Spec()}@{own.Name}.{snapshot.Networks[own.NetworkId].Name}"
                : null;
    }

    /// <summary>A request as an update of an existing object: it resets every setting that the request omits.</summary>
    /// <param name="spec">A copy of the request, which this method changes.</param>
    public static TSpec WithDefaults<T, TSpec>(OptionSet<T> options, TSpec spec) where T : class where TSpec : class
    {
        foreach (var option in options.All.Where(one => one is { Use: OptionUse.CreateAndUpdate, IsAllocated: false }))
        {
            option.Set(spec, option.Get(spec) ?? (option.Type == OptionType.Labels ? new Dictionary<string, string>() : option.Initial)
                ?? (option is { IsRepeatable: true, Load: null } ? new List<string>() : ""));
        }
        return spec;
    }

    public static Dictionary<string, string> WithSet(Dictionary<string, string>? labels, string? set)
    {
        var all = new Dictionary<string, string>(labels ?? []);
        all.Remove(ApplyRequest.SetLabel);
        if (set is not null)
            all[ApplyRequest.SetLabel] = set;
        return all;
    }

    private static Dictionary<string, string>? Labels(IReadOnlyDictionary<string, string> labels) =>
        labels.Where(label => label.Key != ApplyRequest.SetLabel).OrderBy(label => label.Key, StringComparer.Ordinal)
            .ToDictionary() is { Count: > 0 } own ? own : null;

    /// <summary>Adds to a request the declared options that differ from their defaults.</summary>
    private static TSpec Export<T, TSpec>(OptionSet<T> options, T stored, TSpec spec) where T : class where TSpec : class
    {
        foreach (var option in options.All)
        {
            var value = option.Load?.Invoke(stored);
            value = value is IReadOnlyDictionary<string, string> labels ? Labels(labels) : value;
            if (!SpecOption.IsEmpty(value) && !value!.Equals(option.Initial))
                option.Set(spec, value);
        }
        return spec;
    }

    private static string? Unusual(IPAddress? gateway, IPNetwork? subnet) =>
        gateway is null || subnet is null || gateway.Equals(Prefixes.At(subnet.Value, 1)) ? null : gateway.ToString();
}
