using static OverlayNet.Contracts.OptionType;

namespace OverlayNet.Contracts;

/// <summary>The options of a network.</summary>
public static class NetworkOptions
{
    /// <summary>Among <see cref="Node.Features"/>: the node's daemon and kernel can carry <see cref="Network.Multicast"/>.</summary>
    public const string MulticastFeature = "multicast";

    public static OptionSet<Network> Set { get; } = new(new Network { Id = "", Name = "", GatewayMac = "" },
    [
        new SpecOption("--subnet", nameof(NetworkCreateRequest.Subnet), OptionType.Prefixes,
            "Subnet of the network, at most one IPv4 and one IPv6.")
        {
            Use = OptionUse.CreateOnly,
            Key = "subnet",
            Default = "the next free /24 in 10.96.0.0/12, unless an IPv6 subnet is given",
            IsAllocated = true,
        }
            .Stored((Network network) => network.Subnet4?.ToString())
            .Converted((NetworkCreateRequest spec, List<string> subnets) => (spec.Subnet, spec.Subnet6) =
                (subnets.Find(subnet => !subnet.Contains(':')), subnets.Find(subnet => subnet.Contains(':'))), spec => spec.Subnet),
        new SpecOption("--subnet6", nameof(NetworkCreateRequest.Subnet6), Prefix6, "IPv6 subnet of the network.")
        { Use = OptionUse.CreateOnly, Default = "no IPv6", IsAllocated = true }.Stored((Network network) => network.Subnet6?.ToString()),
        new SpecOption("--ip-range", nameof(NetworkCreateRequest.IpRange), Prefix4,
            "Allocate IPv4 addresses only from this part of the subnet.")
        { Use = OptionUse.CreateOnly, Default = "the whole subnet" }.Stored((Network network) => network.IpRange4?.ToString()),
        new SpecOption("--gateway", nameof(NetworkCreateRequest.Gateway), Address4,
            "IPv4 address of the network's gateway and DNS server.")
        { Use = OptionUse.CreateOnly, Default = "the first address of the subnet", IsAllocated = true }
            .Stored((Network network) => network.Gateway4?.ToString()),
        new SpecOption("--gateway6", nameof(NetworkCreateRequest.Gateway6), Address6,
            "IPv6 address of the network's gateway and DNS server.")
        { Use = OptionUse.CreateOnly, Default = "the first address of the subnet", IsAllocated = true }
            .Stored((Network network) => network.Gateway6?.ToString()),
        new SpecOption("--vni", nameof(NetworkCreateRequest.Vni), Number, "VXLAN network identifier.")
        {
            Use = OptionUse.CreateOnly,
            ValueName = "VNI",
            Range = (1, 16777215),
            Default = "the next free VNI, starting at 4096",
            IsAllocated = true,
        }.Stored((Network network) => network.Vni),
        new SpecOption("--mtu", nameof(NetworkCreateRequest.Mtu), Number, "MTU of the network, in bytes.")
        {
            Use = OptionUse.CreateOnly,
            ValueName = "BYTES",
            Range = (576, 65485),
            Default = "the smallest MTU of the nodes' networks, minus the VXLAN (and WireGuard) overhead",
        }.Stored((Network network) => network.Mtu, (network, value) => network with { Mtu = value }),
        new SpecOption("--internal", nameof(NetworkCreateRequest.Internal), Switch,
            "Isolate the network from external networks: no default route and no outbound NAT.")
        { Use = OptionUse.CreateOnly }
            .Stored((Network network) => network.Internal, (network, value) => network with { Internal = value }),
        new SpecOption("--encrypted", nameof(NetworkSpec.Encrypted), Switch, "Encrypt traffic between nodes with WireGuard.")
        {
            UpdateHelp = "Encrypt traffic between nodes with WireGuard; --encrypted=false turns encryption off. Either change " +
                "interrupts traffic briefly.",
        }.Stored((Network network) => network.Encrypted, (network, value) => network with { Encrypted = value }),
        new SpecOption("--multicast", nameof(NetworkSpec.Multicast), Switch,
            "Deliver UDP multicast and broadcast to the containers on all nodes.")
            .Stored((Network network) => network.Multicast, (network, value) => network with { Multicast = value }),
        new SpecOption("--allow-overlap", nameof(NetworkCreateRequest.AllowOverlap), Switch,
            "Allow the subnet to overlap another overlay network's subnet, to lie inside a wider route of a host, or to contain a " +
            "node's name server that is to run in the network. It can never contain a host's route or overlap its LAN.")
        { Use = OptionUse.CreateOnly }
            .Stored((Network network) => network.AllowOverlap, (network, value) => network with { AllowOverlap = value }),
        new SpecOption("--allow", nameof(NetworkSpec.Allow), List, "Rule of the network's policy, such as 'web db:5432'.")
        { Key = "allow", ValueName = "RULE", IsAllocated = true }.Stored((Network network) => network.Policy?.Allow.ToList() ?? []),
        new SpecOption("--ingress", nameof(NetworkSpec.Ingress), List,
            "Policy mode of connections to containers, for the network or a group: open, audit or enforce.")
        { Key = "ingress", ValueName = "[GROUP=]MODE", Default = "open", IsAllocated = true }
            .Stored((Network network) => network.Policy?.Ingress.ToList() ?? []),
        new SpecOption("--egress", nameof(NetworkSpec.Egress), List,
            "Policy mode of connections that leave the network, for the network or a group: open, audit or enforce.")
        { Key = "egress", ValueName = "[GROUP=]MODE", Default = "open", IsAllocated = true }
            .Stored((Network network) => network.Policy?.Egress.ToList() ?? []),
        new SpecOption("--label", nameof(NetworkSpec.Labels), Labels, "Label to set.")
            .Stored((Network network) => network.Labels, (network, value) => network with { Labels = value }),
    ]);
}
