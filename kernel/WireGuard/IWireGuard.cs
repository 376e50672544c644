using System.Net;

namespace OverlayNet.Kernel.WireGuard;

/// <summary>The settings of one WireGuard device, in the kernel or in a process. Keys are in base64, as <c>wg</c> shows them.</summary>
public interface IWireGuard
{
    /// <exception cref="IOException">There is no such device, or it refused.</exception>
    WireGuardDevice Read();

    /// <inheritdoc cref="Read"/>
    void SetIdentity(string privateKey, int port);

    /// <summary>Adds or changes some peers and removes others. Sessions go on, also those of changed peers.</summary>
    /// <inheritdoc cref="Read"/>
    void SetPeers(IEnumerable<WireGuardPeer> peers, IEnumerable<string> removed);
}

/// <param name="PublicKey">Empty in userspace, which does not tell it.</param>
public sealed record WireGuardDevice(string PrivateKey, string PublicKey, int Port, IReadOnlyList<WireGuardPeer> Peers)
{
    /// <summary>Without the private key, which must reach no log.</summary>
    public override string ToString() => $"WireGuard on UDP port {Port}";
}

public sealed record WireGuardPeer(string PublicKey)
{
    /// <summary>REJECT_AFTER_TIME of the protocol: a session is of no use when its handshake is older.</summary>
    private static readonly TimeSpan RejectAfterTime = TimeSpan.FromSeconds(180);

    /// <summary>Where it was last heard from. Null in a change: stays as it is.</summary>
    public IPEndPoint? Endpoint { get; init; }

    /// <summary>What is sent to this peer, and the only sources that are taken from it.</summary>
    public IReadOnlyList<IPNetwork> AllowedIps { get; init; } = [];
    public int KeepaliveSeconds { get; init; }

    /// <summary>0: there was none.</summary>
    public long HandshakeUnixSeconds { get; init; }
    public long ReceivedBytes { get; init; }
    public long SentBytes { get; init; }

    public bool HasSession(DateTimeOffset now) => now - DateTimeOffset.FromUnixTimeSeconds(HandshakeUnixSeconds) < RejectAfterTime;
}
