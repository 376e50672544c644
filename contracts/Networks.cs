using System.Net;
using System.Text.Json.Serialization;

namespace OverlayNet.Contracts;

/// <summary>An overlay network.</summary>
public sealed record Network
{
    private const int EncryptedBit = 1 << 24, PolicyBit = 1 << 25;

    public required string Id { get; init; }
    public required string Name { get; init; }

    /// <summary>VXLAN network identifier, 1..2^24-1; allocated from 4096 when not asked for.</summary>
    [JsonIgnore]
    public int Vni { get; set; }

    /// <summary>
    /// In JSON the VNI has bit 24 set if the network is encrypted, and bit 25 if it enforces a policy. A daemon that does not know those
    /// would carry the network without them; this way its kernel refuses the VXLAN device.
    /// </summary>
    [JsonPropertyName("vni"), JsonRequired]
    public int StoredVni
    {
        get => Vni | (Encrypted ? EncryptedBit : 0) | (EnforcesPolicy ? PolicyBit : 0);
        set => Vni = value & ~(EncryptedBit | PolicyBit);
    }

    /// <summary>The VNI was given, not allocated, so exports keep it. Earlier releases do not record this.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool VniGiven { get; init; }

    /// <summary>Carried between nodes by WireGuard.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Encrypted { get; init; }
    public IPNetwork? Subnet4 { get; init; }
    public IPNetwork? Subnet6 { get; init; }

    /// <summary>The part of <see cref="Subnet4"/> that addresses are handed out from; null: all of it.</summary>
    public IPNetwork? IpRange4 { get; init; }
    public IPAddress? Gateway4 { get; init; }
    public IPAddress? Gateway6 { get; init; }

    /// <summary>MAC of the gateway, the same on every node, colon-separated hex.</summary>
    public required string GatewayMac { get; init; }

    /// <summary>MTU inside the network in bytes; 0: the underlay's less 50 (IPv4 underlay) or 70 (IPv6).</summary>
    public int Mtu { get; init; }

    /// <summary>Never stored: this is what <see cref="IPv4Only"/> left of a dual-stack network.</summary>
    [JsonIgnore]
    public bool HasIPv6Elsewhere { get; set; }

    /// <summary>No way to the outside: no default route, no egress NAT.</summary>
    public bool Internal { get; init; }
    public bool AllowOverlap { get; init; }

    /// <summary>After a restore, another network on its subnet was kept for running containers. Hosts reach that one.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Superseded { get; init; }

    /// <summary>UDP multicast and broadcast reach the containers on all nodes.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Multicast { get; init; }

    /// <summary>Null: it has no rules, and every mode is open.</summary>
    public NetworkPolicy? Policy { get; init; }

    [JsonIgnore]
    public bool EnforcesPolicy => Policy?.Strictest() == PolicyMode.Enforce;
    public IReadOnlyDictionary<string, string> Labels { get; set; } = NoLabels.Instance;
    public long CreatedAtUnixMs { get; init; }

    /// <inheritdoc cref="UnreadFields"/>
    [JsonExtensionData]
    public UnreadFields? Unread { get; set; }

    /// <summary>IPv4 first.</summary>
    public IEnumerable<IPNetwork> Subnets() => new[] { Subnet4, Subnet6 }.OfType<IPNetwork>();
}

/// <summary>The settings that an update can change; null leaves one as it is. <see cref="NetworkOptions"/> describes them.</summary>
public abstract record NetworkSpec
{
    public bool? Encrypted { get; set; }
    public bool? Multicast { get; set; }
    public Dictionary<string, string>? Labels { get; set; }

    /// <summary>Each of these three replaces its list in the <see cref="NetworkPolicy"/>.</summary>
    public List<string>? Allow { get; set; }
    public List<string>? Ingress { get; set; }
    public List<string>? Egress { get; set; }
}

public sealed record NetworkCreateRequest : NetworkSpec
{
    // Exports have always contained these fields.
    public NetworkCreateRequest() => (Mtu, Internal, Encrypted, AllowOverlap) = (0, false, false, false);

    public required string Name { get; set; }
    public string? Subnet { get; set; }
    public string? Subnet6 { get; set; }
    public string? IpRange { get; set; }
    public string? Gateway { get; set; }
    public string? Gateway6 { get; set; }
    public int? Vni { get; set; }
    public int? Mtu { get; set; }
    public bool? Internal { get; set; }
    public bool? AllowOverlap { get; set; }
}

public sealed record NetworkUpdateRequest : NetworkSpec
{
    /// <summary>Only while no container is on the network: kernel objects carry the name.</summary>
    public string? Name { get; set; }
}
