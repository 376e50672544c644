using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>The address that other nodes use, and behind a 1:1 NAT the one that the host has.</summary>
/// <param name="Local">Null: the host has <paramref name="Address"/> itself.</param>
internal readonly record struct NodeAddresses(IPAddress Address, IPAddress? Local)
{
    /// <param name="advertised">Null: there is no NAT.</param>
    /// <exception cref="RegistryException">400: no NAT could translate the advertised address to the host's.</exception>
    public static NodeAddresses Of(IPAddress own, IPAddress? advertised)
    {
        if (advertised is null || advertised.Equals(own))
            return new(own, null);
        CheckReachable(advertised);
        return CanStandFor(own, advertised) ? new(advertised, own)
            : throw Refuse.Invalid("invalid-address", "advertiseAddress", advertised.ToString(),
                $"a NAT cannot translate this address to the host's address {own}",
                "give the host's public address of the same IP version");
    }

    public static bool CanStandFor(IPAddress own, IPAddress advertised) =>
        advertised.AddressFamily == own.AddressFamily && !IPAddress.IsLoopback(advertised) && !advertised.IsIPv6LinkLocal;

    public static void CheckReachable(IPAddress address)
    {
        if (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any) || address.Equals(IPAddress.Broadcast)
            || Prefixes.IsMulticast(address))
            throw Refuse.Invalid("invalid-address", "address", address.ToString(), "other nodes cannot reach this address",
                "give this host's address on the network that connects the nodes");
    }
}
