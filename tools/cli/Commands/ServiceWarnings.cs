using OverlayNet.Contracts;

namespace OverlayNet.Tools.Commands;

/// <summary>What a change of a service costs its open connections.</summary>
internal static class ServiceWarnings
{
    private const string VipChanged =
        "open connections to the previous service VIP end on nodes where ipvs is the service's only balancer (see 'overlaynet status')";

    /// <summary>For <c>service update</c>; null: all connections survive.</summary>
    public static string? Of(ServiceUpdateRequest request, Service updated) =>
        ((request.Vip ?? request.Vip6) is not null || request.EndpointMode == EndpointMode.Dnsrr) && MayUseIpvs(updated.Balancer)
            ? VipChanged
            : null;

    /// <summary>For <c>apply</c>; null: all connections survive.</summary>
    public static string? Of(ObjectChange change) =>
        change is { Before.Service: { } before, After.Service: { } after } && MayUseIpvs(before.Balancer)
        && (Lost(before.Vip, after.Vip) || Lost(before.Vip6, after.Vip6))
            ? $"service {change.Name}: {VipChanged}"
            : null;

    private static bool Lost<T>(T? before, T? after) => before is not null && !before.Equals(after);

    /// <summary>The other balancers translate a connection once, but IPVS needs the service VIP for each packet.</summary>
    private static bool MayUseIpvs(BalancerKind? balancer) => balancer is null or BalancerKind.Auto or BalancerKind.Ipvs;
}
