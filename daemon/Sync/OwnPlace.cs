using System.Net;
using System.Text.Json;
using System.Text.Json.Serialization;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Daemon.Sync;

/// <summary>What a node is to be called and where it is reached.</summary>
/// <param name="Address">Null: this host has none that it could be reached at.</param>
/// <param name="LocalAddress">See <see cref="Node.LocalAddress"/>.</param>
internal sealed record NodePlace(string Name, IPAddress? Address, IPAddress? LocalAddress = null);

/// <summary>The name and address settings as they were when the node took them (<c>identity/settings.json</c>).</summary>
internal sealed record TakenSettings
{
    public string? Name { get; init; }

    /// <summary>Null: the configuration names none.</summary>
    public IPAddress? Address { get; init; }

    /// <inheritdoc cref="Address"/>
    public IPAddress? AdvertiseAddress { get; init; }
}

[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, Converters = [typeof(IPAddressConverter)])]
[JsonSerializable(typeof(TakenSettings))]
internal sealed partial class TakenSettingsJson : JsonSerializerContext;

/// <summary>
/// The name and the address that a node is to have: what its configuration says since it was changed; else what it has, for as long as
/// its host has that address; then, on a worker, another one of its host. What 'init' and 'join' were given stays, whatever the
/// configuration said by then.
/// </summary>
internal sealed class OwnPlace
{
    /// <summary>
    /// An address may be gone for a moment, as when a lease is renewed; and after a start the network's interface may come later than
    /// another, from which the managers can be reached as well.
    /// </summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2), PatienceWithOtherNetworks = TimeSpan.FromSeconds(30);
    private readonly string _file;
    private readonly TimeProvider _time;
    private readonly TakenSettings _configured;
    private TakenSettings _taken;
    private long? _goneSince;

    public OwnPlace(string stateDirectory, string name, IPAddress? address, TimeProvider time, IPAddress? advertised = null)
    {
        (_file, _time) = (Path.Combine(stateDirectory, "identity", "settings.json"), time);
        _configured = new TakenSettings { Name = name, Address = address, AdvertiseAddress = advertised };
        _taken = Load() ?? _configured;
    }

    /// <param name="links">The addresses that the host has.</param>
    /// <param name="towardsManagers">The one that it reaches managers from; asked only when it is needed.</param>
    /// <returns>The address is null while the host has none that the node could be reached at.</returns>
    public NodePlace Look(Membership membership, IReadOnlyList<LinkAddress> links, Func<IPAddress?> towardsManagers)
    {
        var (name, own) = OnHost(membership, links, towardsManagers);
        var advertised = IsAdvertisedChanged ? _configured.AdvertiseAddress : membership.LocalAddress is null ? null : membership.Address;
        return own is null || advertised is null || advertised.Equals(own) ? new(name, own)
            : NodeAddresses.CanStandFor(own, advertised) ? new(name, advertised, own)
            : new(name, membership.Address, membership.LocalAddress);
    }

    private bool IsAdvertisedChanged => !Equals(_configured.AdvertiseAddress, _taken.AdvertiseAddress);

    private (string Name, IPAddress? Address) OnHost(Membership membership, IReadOnlyList<LinkAddress> links,
        Func<IPAddress?> towardsManagers)
    {
        var host = links.Select(link => link.Address).ToHashSet();
        var name = _configured.Name != _taken.Name ? _configured.Name! : membership.NodeName;
        if (_configured.Address is { } wanted && host.Contains(wanted)
            && (!wanted.Equals(_taken.Address) || !host.Contains(membership.HostAddress)))
            return (name, wanted);
        if (host.Contains(membership.HostAddress))
        {
            _goneSince = null;
            return (name, membership.HostAddress);
        }
        _goneSince ??= _time.GetTimestamp();
        // One that the configuration names is waited for, and a manager's: the others know it by that alone.
        if (_configured.Address is not null || membership.Role == NodeRole.Manager
            || towardsManagers() is not { } other || other.AddressFamily != membership.Address.AddressFamily)
            return (name, null);
        var isNear = links.Any(
            link => link.Address.Equals(other) && NetworkPrefix.Containing(other, link.PrefixLength).Contains(membership.HostAddress));
        return (name, _time.GetElapsedTime(_goneSince.Value) >= (isNear ? Patience : PatienceWithOtherNetworks) ? other : null);
    }

    /// <summary>What the configuration says and the node has not; null: nothing.</summary>
    public string? Unmet(Membership membership) =>
        _configured.Name != _taken.Name && _configured.Name != membership.NodeName ? $"node.name is {_configured.Name}"
        : _configured.Address is { } address && !address.Equals(_taken.Address) && !address.Equals(membership.HostAddress)
            ? $"node.address is {address}"
        : IsAdvertisedChanged && !membership.Address.Equals(_configured.AdvertiseAddress ?? membership.HostAddress)
            ? $"node.advertiseAddress is {_configured.AdvertiseAddress?.ToString() ?? "not set"}"
        : null;

    /// <summary>Keeps in mind what the configuration says, once the node has it: only what is changed from then on counts.</summary>
    /// <exception cref="IOException">The disk refuses; it is tried again.</exception>
    public void Settle(Membership membership)
    {
        if (Unmet(membership) is not null || (_taken == _configured && File.Exists(_file)))
            return;
        WholeFile.Replace(_file, JsonSerializer.SerializeToUtf8Bytes(_configured, TakenSettingsJson.Default.TakenSettings));
        _taken = _configured;
    }

    private TakenSettings? Load()
    {
        try
        {
            return JsonSerializer.Deserialize(File.ReadAllBytes(_file), TakenSettingsJson.Default.TakenSettings);
        }
        catch (Exception e) when (e is IOException or JsonException or UnauthorizedAccessException)
        {
            // As after an upgrade: what the node has by now is right.
            return null;
        }
    }
}
