using System.Globalization;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Refuses what would need another object: addresses, tunnels and leases hang on it.</summary>
internal static class Unchangeable
{
    /// <exception cref="RegistryException">409: names the setting, what the network has, and the remedy.</exception>
    public static void Check(Network network, NetworkCreateRequest request)
    {
        var wanted = NetworkSpec.From(request);
        Compare("subnet", request.Subnet is null ? null : wanted.Subnet4, network.Subnet4, isNamed: request.Subnet is not null);
        Compare("subnet6", wanted.Subnet6, network.Subnet6, isNamed: request.Subnet6 is not null);
        Compare("ipRange", wanted.IpRange4, network.IpRange4, isNamed: true);
        Compare("gateway", wanted.Gateway4, network.Gateway4, isNamed: request.Gateway is not null);
        Compare("gateway6", wanted.Gateway6, network.Gateway6, isNamed: request.Gateway6 is not null);
        Compare("vni", request.Vni, (int?)network.Vni, isNamed: request.Vni is not null);
        Compare("mtu", wanted.Mtu, network.Mtu, isNamed: true);
        Compare("internal", wanted.Internal, network.Internal, isNamed: true);
        Compare("allowOverlap", wanted.AllowOverlap, network.AllowOverlap, isNamed: true);

        void Compare<T>(string field, T wants, T has, bool isNamed)
        {
            if (isNamed && !EqualityComparer<T>.Default.Equals(wants, has))
                throw Refused(field, wants, has, "network", "create a new network, move the containers to it, and remove this network");
        }
    }

    /// <inheritdoc cref="Check(Network, NetworkCreateRequest)"/>
    public static void Check(FloatingVip vip, VipCreateRequest wanted)
    {
        Compare("vrid", wanted.Vrid, vip.Vrid);
        Compare("interface", wanted.Interface, vip.Interface);
        Compare("mode", wanted.Mode, vip.Mode);
        Compare("profile", wanted.Profile, vip.Profile);
        Compare("storeLoss", wanted.StoreLoss, vip.StoreLoss);
        Compare("syncGroup", wanted.SyncGroup, vip.SyncGroup);
        Compare("macvlan", wanted.Macvlan, vip.Macvlan);

        void Compare<T>(string field, T wants, T has)
        {
            if (!EqualityComparer<T>.Default.Equals(wants, has))
                throw Refused(field, wants, has, "floating VIP",
                    $"remove the floating VIP ('overlaynet vip rm {vip.Name}') and apply again; " +
                        "its addresses are unreachable for a few seconds");
        }
    }

    private static RegistryException Refused<T>(string field, T wants, T has, string kind, string remedy) =>
        Refuse.Conflict("unchangeable", field, Text(wants),
            $"this setting is currently {Text(has)} and cannot be changed after the {kind} is created",
            $"keep the value {Text(has)} in the file, or {remedy}");

    private static string Text<T>(T value) => value switch
    {
        null => "none",
        bool flag => flag ? "true" : "false",
        Enum word => word.ToString().ToLowerInvariant(),
        IFormattable number => number.ToString(null, CultureInfo.InvariantCulture),
        _ => value.ToString()!,
    };
}
