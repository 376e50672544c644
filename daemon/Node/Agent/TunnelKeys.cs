using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Planners;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;
using OverlayNet.Kernel.WireGuard;

namespace OverlayNet.Daemon.Agent;

/// <param name="NodeId">Keys are of one membership: a machine that joins again, as a clone does, gets others.</param>
/// <param name="SinceUnixMs">When <paramref name="Active"/> was taken into use.</param>
internal sealed record StoredKeys(int Format, string NodeId, OwnKey Active, long SinceUnixMs, OwnKey? Standby = null);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(StoredKeys))]
internal sealed partial class TunnelKeysJson : JsonSerializerContext;

/// <summary>This node's WireGuard keys. They are made here, are on the disk before anybody hears of them, and never leave it.</summary>
internal sealed class TunnelKeys
{
    public const string FileName = "tunnel.json";
    private const int Format = 1;
    private readonly DaemonOptions _options;
    private readonly StateFile<StoredKeys> _file;
    private volatile StoredKeys _current;

    /// <exception cref="IOException">There are none, and none could be made.</exception>
    public TunnelKeys(DaemonOptions options, string nodeId, bool userspace, DateTimeOffset now)
    {
        (_options, Userspace) = (options, userspace);
        // After damage, a new key serves as well once the others have heard of it.
        _file = new(Path.Combine(options.State, FileName), TunnelKeysJson.Default.StoredKeys, IfDamaged.SetAside, IfDiskRefuses.Throw)
        { Format = (Format, keys => keys.Format) };
        if (_file.Read() is { } kept && kept.NodeId == nodeId)
            _current = kept with { Active = AtItsPort(kept.Active), Standby = kept.Standby is null ? null : AtItsPort(kept.Standby) };
        else
            Replace(_current = new StoredKeys(Format, nodeId, Make(1), now.ToUnixTimeMilliseconds()));
    }

    public bool Userspace { get; }

    public StoredKeys Current => _current;

    public NodeTunnel Published()
    {
        var keys = _current;
        return new NodeTunnel { Active = keys.Active.Public, Standby = keys.Standby?.Public, Address = _options.TunnelAddress };
    }

    public OwnKey Make(int generation)
    {
        var secret = RandomNumberGenerator.GetBytes(32);
        // As WireGuard stores it (RFC 7748 section 5), so that it reads back the same.
        secret[0] &= 248;
        secret[31] = (byte)((secret[31] & 127) | 64);
        var privateKey = Convert.ToBase64String(secret);
        var publicKey = Userspace ? UserspaceWireGuard.PublicKeyOf(privateKey) : KernelWireGuard.PublicKeyOf(privateKey);
        return AtItsPort(new OwnKey(new TunnelKey(generation, publicKey, 0), privateKey));
    }

    public void Replace(StoredKeys keys)
    {
        _file.Write(keys);
        _current = keys;
    }

    private OwnKey AtItsPort(OwnKey key) =>
        key with { Public = key.Public with { Port = _options.TunnelPort + ((key.Public.Generation + 1) % 2) } };
}
