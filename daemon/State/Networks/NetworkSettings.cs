using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Registry;

/// <summary>Parses and checks a request for a new network. Pure.</summary>
internal static class NetworkSettings
{
    public const int FirstAutomaticVni = 4096;
    public const int MaxVni = (1 << 24) - 1;

    private const int MaxMtu = 65535;

    // A gateway, a node's own address and a container's have to fit.
    private const int LongestPrefix4 = 29;
    private const int LongestPrefix6 = 125;
    private const int ShortestPrefix = 8;

    /// <summary>Where subnets are taken from when none is asked for.</summary>
    public static readonly IPNetwork AutomaticRange = IPNetwork.Parse("10.96.0.0/12");

    /// <summary>Loopback, link-local, multicast and reserved ranges.</summary>
    public static readonly IPNetwork[] NotUsable =
    [
        IPNetwork.Parse("0.0.0.0/8"), IPNetwork.Parse("127.0.0.0/8"), IPNetwork.Parse("169.254.0.0/16"),
        IPNetwork.Parse("224.0.0.0/3"), IPNetwork.Parse("::/8"), IPNetwork.Parse("fe80::/10"), IPNetwork.Parse("ff00::/8"),
    ];

    /// <returns>A network without what the registry allocates: its VNI is 0, and its subnet and gateways null, unless given.</returns>
    /// <exception cref="RegistryException">Names the field, its value and the remedy.</exception>
    public static Network Parse(NetworkCreateRequest request)
    {
        var network = NetworkOptions.Set.Store(NetworkOptions.Set.Defaults with { Name = Names.Label("name", request.Name) }, request,
            isNew: true);
        var subnet4 = request.Subnet is null ? (IPNetwork?)null : Subnet("subnet", request.Subnet, 32);
        var subnet6 = request.Subnet6 is null ? (IPNetwork?)null : Subnet("subnet6", request.Subnet6, 128);
        if (request.Vni is < 1 or > MaxVni)
            throw Refuse.Invalid("invalid-vni", "vni", Names.Text(request.Vni.Value), "the value is out of range", $"use 1 to {MaxVni}");
        var min = subnet6 is null ? OverlayMtu.MinIPv4 : OverlayMtu.MinIPv6;
        if (network.Mtu != 0 && (network.Mtu < min || network.Mtu > MaxMtu))
            throw Refuse.Invalid("invalid-mtu", "mtu", Names.Text(network.Mtu),
                $"the MTU must be at least {min} for IPv{(subnet6 is null ? 4 : 6)}, and at most {MaxMtu}",
                "use 0 to derive the MTU from the underlay");
        return network with
        {
            Subnet4 = subnet4,
            Subnet6 = subnet6,
            IpRange4 = IpRange(request.IpRange, subnet4),
            Gateway4 = Gateway("gateway", request.Gateway, "subnet", subnet4, 32),
            Gateway6 = Gateway("gateway6", request.Gateway6, "subnet6", subnet6, 128),
            Vni = request.Vni ?? 0,
            VniGiven = request.Vni is not null,
        };
    }

    private static IPNetwork Subnet(string field, string text, int bits)
    {
        var example = bits == 32 ? "10.1.0.0/24" : "fd00:1::/64";
        if (Prefixes.Parse(text) is not var (address, length))
            throw Refuse.Invalid("invalid-subnet", field, text, "expected a subnet in CIDR form", $"write it as {example}");
        if (Prefixes.Bits(address) != bits)
            throw Refuse.Invalid("invalid-subnet", field, text, $"expected an IPv{(bits == 32 ? 4 : 6)} prefix",
                bits == 32 ? "give IPv6 subnets with --subnet6" : "give IPv4 subnets with --subnet");
        var longest = bits == 32 ? LongestPrefix4 : LongestPrefix6;
        if (length < ShortestPrefix || length > longest)
            throw Refuse.Invalid("invalid-subnet", field, text, $"the prefix length /{length} is out of range",
                $"use /{ShortestPrefix} to /{longest}");
        if (Prefixes.HasHostBits(address, length))
            throw Refuse.Invalid("invalid-subnet", field, text, "the address has host bits set beyond the prefix length",
                $"write {Prefixes.Of(address, length)}");
        var subnet = Prefixes.Of(address, length);
        foreach (var special in NotUsable)
        {
            if (Prefixes.Overlap(subnet, special))
                throw Refuse.Invalid("invalid-subnet", field, text, $"the subnet overlaps the special-purpose range {special}",
                    bits == 32
                        ? "use a private prefix (RFC 1918), such as " + example
                        : "use a unique local prefix (RFC 4193), such as " + example);
        }
        return subnet;
    }

    private static IPNetwork? IpRange(string? text, IPNetwork? subnet)
    {
        if (text is null)
            return null;
        if (subnet is null)
            throw Refuse.Invalid("invalid-ip-range", "ipRange", text, "an IP range requires a subnet", "give --subnet too");
        if (Prefixes.Parse(text) is not var (address, length) || Prefixes.Bits(address) != 32)
            throw Refuse.Invalid("invalid-ip-range", "ipRange", text, "expected an IPv4 prefix in CIDR form",
                $"write a part of {subnet}, such as 10.1.0.128/25");
        if (Prefixes.HasHostBits(address, length))
            throw Refuse.Invalid("invalid-ip-range", "ipRange", text, "the address has host bits set beyond the prefix length",
                $"write {Prefixes.Of(address, length)}");
        if (length < subnet.Value.PrefixLength || !subnet.Value.Contains(address))
            throw Refuse.Invalid("invalid-ip-range", "ipRange", text, $"the range is outside subnet {subnet}",
                $"choose a part of {subnet}");
        return Prefixes.Of(address, length);
    }

    private static IPAddress? Gateway(string field, string? text, string subnetField, IPNetwork? subnet, int bits)
    {
        if (text is null)
            return null;
        var address = Names.Address(field, text, bits);
        if (subnet is null)
            throw Refuse.Invalid("invalid-gateway", field, text, "a gateway requires a subnet", $"give --{subnetField} too");
        if (!subnet.Value.Contains(address))
            throw Refuse.Invalid("invalid-gateway", field, text, $"the gateway is outside {subnet}", $"choose an address in {subnet}");
        var offset = Prefixes.Offset(subnet.Value, address);
        if (offset == 0 || (bits == 32 && offset == Prefixes.LastOffset(subnet.Value)))
            throw Refuse.Invalid("invalid-gateway", field, text, $"the gateway cannot be the first or last address of {subnet}",
                $"use {Prefixes.At(subnet.Value, 1)}");
        return address;
    }
}
