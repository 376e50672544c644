using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Machine;

/// <summary>How much IPv6 this host has. The kernel argument removes it everywhere; the sysctls concern only the host's links.</summary>
internal static class HostIPv6
{
    public static bool IsInKernel => Socket.OSSupportsIPv6;

    public static bool IsOnLoopback => IsEnabledOn("lo");

    /// <summary>Where it is not, the host's firewall probably has no IPv6 rules, so our links must not bring IPv6 to the host.</summary>
    public static bool IsInUse(NetlinkSocket socket) => IsEnabledOn("default") || (IsInKernel && new RouteAddresses(socket).Dump()
        .Exists(entry => entry is { Interface: > 1, Address: { AddressFamily: AddressFamily.InterNetworkV6, IsIPv6LinkLocal: false } }
            && !ObjectNames.IsTransit(entry.Address)));

    /// <summary>Whether a namespace on this host can have the address.</summary>
    public static bool IsUsable(IPAddress address) => IsInKernel || address.AddressFamily == AddressFamily.InterNetwork;

    /// <summary>The network as this host's containers have it.</summary>
    public static Network Usable(Network network) => IsInKernel ? network : network.WithoutIPv6();

    public static Endpoint Usable(Endpoint endpoint) => IsInKernel ? endpoint : endpoint.WithoutIPv6();

    public static bool IsEnabledOn(string link) => IsInKernel && Sysctl.Read($"net/ipv6/conf/{link}/disable_ipv6") == "0";
}
