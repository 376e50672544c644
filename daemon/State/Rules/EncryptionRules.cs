using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Overlay;

namespace OverlayNet.Daemon.Registry;

/// <summary>When a network may be encrypted: what is accepted must be done by every node. Pure.</summary>
internal static class EncryptionRules
{
    public const string WireGuardRemedy =
        "load the kernel module wireguard, or install wireguard-go and wireguard-tools and set 'tunnel.userspace: true'";
    private const int KeyBytes = 32;

    /// <exception cref="RegistryException">400, naming the first node that cannot.</exception>
    public static void RequireTunnels(IEnumerable<Node> nodes, string field, string value, bool withIp6 = false)
    {
        foreach (var node in nodes.OrderBy(node => node.Name, StringComparer.Ordinal))
        {
            if (NodeTunnel.Of(node) is null)
            {
                var (why, remedy) = node.Features.Count == 0 ? ("has not yet reported whether it supports WireGuard",
                    "try again once the node's daemon is running")
                    : !node.Features.Contains(NewCapabilities.VipSettingsFeature) ? ("runs an earlier release", "upgrade that node first")
                    : ("does not have WireGuard available", $"on {node.Name}, {WireGuardRemedy}; then restart its daemon");
                throw Refuse.Invalid("encrypted-unsupported", field, value,
                    $"node '{node.Name}' {why}, and OverlayNet never falls back to unencrypted traffic", remedy);
            }
            var left = withIp6 ? OverlayMtu.Of(node.Address, node.UnderlayMtu, true) : OverlayMtu.OfTunnel(node.Address, node.UnderlayMtu);
            if (left < OverlayMtu.MinIPv6)
                throw Refuse.Invalid("mtu-too-small", field, value,
                    $"the MTU {node.UnderlayMtu} of node '{node.Name}' leaves {left} bytes inside the WireGuard tunnel, " +
                        $"but IPv6 needs {OverlayMtu.MinIPv6}",
                    $"raise that node's MTU to {node.UnderlayMtu + OverlayMtu.MinIPv6 - left}");
        }
    }

    /// <summary>Other nodes hand these values to their kernels.</summary>
    /// <exception cref="RegistryException">400: a key or port is none.</exception>
    public static void Check(NodeTunnel tunnel)
    {
        var bytes = new byte[KeyBytes];
        if (!tunnel.Keys().All(key => key is { Generation: > 0, Port: > 0 and <= ushort.MaxValue, PublicKey: not null }
            && Convert.TryFromBase64String(key.PublicKey, bytes, out _) && Convert.ToBase64String(bytes) == key.PublicKey))
            throw Refuse.Invalid("invalid-key", "tunnel", null, "the value is not a valid WireGuard public key and port",
                "send a 32-byte key in base64 and a port number");
    }

    /// <summary>The network that an encrypted one has replaced, as when it was removed and created again to encrypt it.</summary>
    public static Network? UnencryptedNamesake(Snapshot registry, Network network) =>
        network.Encrypted && registry.Find(Kinds.Network, network.Name).Value is { Encrypted: false } other && other.Name == network.Name
            ? other
            : null;
}
