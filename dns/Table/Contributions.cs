using System.Net;

namespace OverlayNet.Dns.Table;

/// <summary>What one object of the configuration says about one name.</summary>
internal enum ContributionKind : byte
{
    /// <summary>The name merely exists because something lies below it (RFC 8020).</summary>
    NonTerminal,
    Service,
    Tasks,
    Port,
    Endpoint,

    /// <summary><c>name.service</c>, the target of SRV records.</summary>
    Backend,
    EndpointAlias,
    ServicePointer,
    EndpointPointer,
}

internal readonly record struct Contribution(ContributionKind Kind, object? Detail = null);

internal interface IContributionSink
{
    /// <param name="name">Relative lower-case wire name without the root octet; only valid during the call.</param>
    /// <param name="contribution">What is said about it.</param>
    void Add(scoped ReadOnlySpan<byte> name, in Contribution contribution);
}

/// <summary>
/// Which names a service or an endpoint gives rise to within its network, and with which records. Pure: the same
/// object always yields the same names.
/// </summary>
internal sealed class Contributions(byte[] suffix, bool reverse)
{
    private const int DefaultSrvWeight = 2048;
    private static readonly byte[] TasksLabel = [5, .. "tasks"u8];

    /// <summary>Names of the service itself: the name, aliases, <c>tasks.</c>, SRV names, reverse names of its VIPs.</summary>
    public void EnumerateService<TSink>(DnsService service, ref TSink sink)
        where TSink : struct, IContributionSink
    {
        ServiceName(service, service.Name, ref sink);
        foreach (var alias in service.Aliases)
            ServiceName(service, alias, ref sink);
        if (reverse)
        {
            Pointer(service.VipV4, ContributionKind.ServicePointer, service, ref sink);
            Pointer(service.VipV6, ContributionKind.ServicePointer, service, ref sink);
        }
    }

    /// <summary>Names of one endpoint: <c>name.service</c>, name, aliases, reverse names.</summary>
    public void EnumerateEndpoint<TSink>(DnsEndpoint endpoint, DnsService? service, ref TSink sink)
        where TSink : struct, IContributionSink
    {
        Span<byte> name = stackalloc byte[DnsLimits.NameLength];
        var length = 0;
        if (DnsName.TryAppend(endpoint.Name, name, ref length))
        {
            sink.Add(name[..length], new(ContributionKind.Endpoint, endpoint));
            if (service is not null && DnsName.TryAppend(service.Name, name, ref length))
                sink.Add(name[..length], new(ContributionKind.Backend, endpoint));
        }

        foreach (var alias in endpoint.Aliases)
        {
            length = 0;
            if (DnsName.TryAppend(alias, name, ref length))
                sink.Add(name[..length], new(ContributionKind.EndpointAlias, endpoint));
        }

        if (reverse && !endpoint.External)
        {
            foreach (var address in endpoint.Addresses)
                Pointer(address, ContributionKind.EndpointPointer, endpoint, ref sink);
        }
    }

    /// <summary>Everything an owner (a service with its endpoints, or a lone endpoint) contributes.</summary>
    public void Enumerate<TSink>(object owner, ref TSink sink)
        where TSink : struct, IContributionSink
    {
        if (owner is DnsService service)
        {
            EnumerateService(service, ref sink);
            foreach (var endpoint in service.Endpoints)
                EnumerateEndpoint(endpoint, service, ref sink);
        }
        else
        {
            EnumerateEndpoint((DnsEndpoint)owner, null, ref sink);
        }
    }

    /// <summary>Adds the records a contribution stands for.</summary>
    public void Collect(object owner, in Contribution contribution, RecordSet records)
    {
        if (!records.Admit(RankOf(contribution)))
            return;
        switch (contribution.Kind)
        {
            case ContributionKind.Service:
                CollectService((DnsService)owner, records);
                break;
            case ContributionKind.Tasks:
                CollectTasks((DnsService)owner, records);
                break;
            case ContributionKind.Port:
                CollectPort((DnsService)owner, (DnsPort)contribution.Detail!, records);
                break;
            case ContributionKind.Endpoint or ContributionKind.Backend or ContributionKind.EndpointAlias:
                CollectEndpoint((DnsEndpoint)contribution.Detail!, contribution.Kind == ContributionKind.Backend, records);
                break;
            case ContributionKind.ServicePointer:
                records.AddPtr(FullName(((DnsService)owner).Name, null));
                break;
            case ContributionKind.EndpointPointer:
                records.AddPtr(FullName(((DnsEndpoint)contribution.Detail!).Name, (owner as DnsService)?.Name));
                records.IsProvisional |= ((DnsEndpoint)contribution.Detail!).IsNameProvisional;
                break;
            default:
                break;
        }
    }

    /// <summary>Endpoints that take new clients.</summary>
    public static IEnumerable<DnsEndpoint> Serving(DnsService service) =>
        service.Endpoints.Where(endpoint => endpoint is { Weight: > 0, Eighths: > 0 }
            && endpoint.State is DnsEndpointState.Healthy or DnsEndpointState.Recovering or DnsEndpointState.Fallback);

    private static NameRank RankOf(in Contribution contribution) => contribution.Kind switch
    {
        ContributionKind.NonTerminal => NameRank.None,
        ContributionKind.Service or ContributionKind.Tasks or ContributionKind.Port => NameRank.Service,
        ContributionKind.EndpointAlias => ((DnsEndpoint)contribution.Detail!).State switch
        {
            DnsEndpointState.Starting or DnsEndpointState.Draining => NameRank.InactiveAlias,
            DnsEndpointState.Unhealthy or DnsEndpointState.Fallback => NameRank.UnhealthyAlias,
            _ => NameRank.Container,
        },
        ContributionKind.Endpoint => NameRank.Container,
        _ => NameRank.Derived,
    };

    /// <summary>
    /// The serving endpoints with their SRV weights. HAProxy reads ceil(weight / 256), so 2048 and 512 are its 8 and 2. If the largest
    /// weight does not fit in 16 bits, all are scaled down together.
    /// </summary>
    private static IEnumerable<(DnsEndpoint Endpoint, int Weight)> Weighted(DnsService service)
    {
        const long Unit = 256, MaxUnits = 255;
        var largest = Math.Max(MaxUnits, Serving(service).Max(endpoint => (int?)endpoint.Weight) ?? 0);
        return Serving(service).Select(one => (one, (int)Math.Max(1, one.Weight * Unit * MaxUnits * one.Eighths / 8 / largest)));
    }

    private static void CollectService(DnsService service, RecordSet records)
    {
        if (service.Mode == DnsServiceMode.Vip)
        {
            if (service.VipV4 is { } v4 && (service.OnlyFamily ?? v4.AddressFamily) == v4.AddressFamily)
                records.AddAddress(v4);
            if (service.VipV6 is { } v6 && (service.OnlyFamily ?? v6.AddressFamily) == v6.AddressFamily)
                records.AddAddress(v6);
            return;
        }

        if (!service.AllAddresses)
            records.Draw();
        foreach (var (endpoint, weight) in Weighted(service).Where(one => service.Preferred?.Contains(one.Endpoint.Id) != false))
        {
            foreach (var address in endpoint.ServingAddresses)
                records.AddAddress(address, weight);
        }
    }

    private static void CollectTasks(DnsService service, RecordSet records)
    {
        var endpoints = service.PublishNotReady
            ? service.Endpoints.Where(e => e.State != DnsEndpointState.Draining)
            : Serving(service);
        foreach (var endpoint in endpoints)
        {
            foreach (var address in endpoint.ServingAddresses)
                records.AddAddress(address);
        }
    }

    private void CollectPort(DnsService service, DnsPort port, RecordSet records)
    {
        if (service.IsRemote)
        {
            records.AddSrv(new(DefaultSrvWeight, port.Published != 0 ? port.Published : port.Target, FullName(service.Name, null),
                [.. new[] { service.VipV4, service.VipV6 }.OfType<IPAddress>()]));
            return;
        }

        foreach (var (endpoint, weight) in Weighted(service))
        {
            records.AddSrv(
                new(weight, endpoint.Port != 0 ? endpoint.Port : port.Target, FullName(endpoint.Name, service.Name),
                    endpoint.ServingAddresses));
        }
    }

    private static void CollectEndpoint(DnsEndpoint endpoint, bool isSrvTarget, RecordSet records)
    {
        foreach (var address in isSrvTarget ? endpoint.ServingAddresses : endpoint.Addresses)
            records.AddAddress(address);
        records.AddTxt(
        [
            "id=" + endpoint.Id,
            "state=" + endpoint.State switch
            {
                DnsEndpointState.Healthy => "healthy",
                DnsEndpointState.Recovering => "recovering",
                DnsEndpointState.Draining => "draining",
                DnsEndpointState.Starting => "starting",
                _ => "unhealthy",
            },
            "weight=" + endpoint.Weight.ToString(System.Globalization.CultureInfo.InvariantCulture),
            "node=" + endpoint.Node,
        ]);
    }

    private static void ServiceName<TSink>(DnsService service, string text, ref TSink sink)
        where TSink : struct, IContributionSink
    {
        Span<byte> name = stackalloc byte[DnsLimits.NameLength];
        var length = 0;
        if (!DnsName.TryAppend(text, name, ref length))
            return;
        sink.Add(name[..length], new(ContributionKind.Service));

        length = TasksLabel.Length;
        TasksLabel.CopyTo(name);
        if (DnsName.TryAppend(text, name, ref length))
            sink.Add(name[..length], new(ContributionKind.Tasks));

        foreach (var port in service.Ports)
        {
            if (port.Name is null)
                continue;
            length = 0;
            if (!DnsName.TryAppend("_" + port.Name, name, ref length))
                continue;
            var protocolAt = length;
            if (!DnsName.TryAppend("_" + port.Protocol, name, ref length) || !DnsName.TryAppend(text, name, ref length))
                continue;
            sink.Add(name[..length], new(ContributionKind.Port, port));
            sink.Add(name[protocolAt..length], new(ContributionKind.NonTerminal));
        }
    }

    private static void Pointer<TSink>(IPAddress? address, ContributionKind kind, object detail, ref TSink sink)
        where TSink : struct, IContributionSink
    {
        if (address is null)
            return;
        Span<byte> name = stackalloc byte[DnsLimits.NameLength];
        var length = 0;
        DnsName.AppendReverse(address, name, ref length);
        sink.Add(name[..length], new(kind, detail));
    }

    /// <summary>Wire form with the root octet of <c>first[.second].network.dc.domain</c>.</summary>
    private byte[] FullName(string first, string? second)
    {
        Span<byte> name = stackalloc byte[DnsLimits.NameLength];
        var length = 0;
        var valid = DnsName.TryAppend(first, name, ref length) && (second is null || DnsName.TryAppend(second, name, ref length));
        if (!valid || length + suffix.Length > DnsLimits.NameLength)
            length = 0;
        suffix.CopyTo(name[length..]);
        return name[..(length + suffix.Length)].ToArray();
    }
}
