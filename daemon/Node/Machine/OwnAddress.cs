using System.Net;
using System.Net.NetworkInformation;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Machine;

/// <summary>The address that a new member gives itself: other nodes send to it, so this machine must have it.</summary>
internal static class OwnAddress
{
    /// <summary>What no other node reaches: link-local addresses, and those of every node's own resolver and uplinks.</summary>
    private static readonly IPNetwork[] Local = [IPNetwork.Parse("169.254.0.0/16"), IPNetwork.Parse("fe80::/10"),
        IPNetwork.Parse("fd6f:7665:726c:53::/64"), .. Overlay.Overlay.TransitRanges];

    public static bool IsReachable(IPAddress address) => !IPAddress.IsLoopback(address) && !Local.Any(prefix => prefix.Contains(address));

    /// <param name="address">Null: none is asked for, and one of this machine's is taken.</param>
    /// <exception cref="RegistryException">400: no interface has it. Nothing has been written or sent yet.</exception>
    public static void Check(IPAddress? address)
    {
        if (address is null)
            return;
        var own = NetworkInterface.GetAllNetworkInterfaces().SelectMany(link => link.GetIPProperties().UnicastAddresses)
            .Select(one => one.Address).ToList();
        // Equal also without the interface that a link-local address is bound to.
        if (own.Any(one => one.GetAddressBytes().AsSpan().SequenceEqual(address.GetAddressBytes())))
            return;
        throw Refuse.Invalid("address-not-here", "address", address.ToString(),
            "no interface of this host has this address, so other nodes could not reach it",
            "give one of this host's addresses: " +
                $"{string.Join(", ", own.Where(IsReachable))}; " +
                $"if a 1:1 NAT translates {address} to this host, use --advertise-address or the setting node.advertiseAddress for it");
    }
}
