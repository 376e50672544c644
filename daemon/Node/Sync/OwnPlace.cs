using System.Net;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Machine;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.StateFiles;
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

/// <summary>Where the host last had the node's address (<c>identity/interface.json</c>).</summary>
internal sealed record AddressLocation(IPAddress Address, int PrefixLength, string Interface);

[JsonSourceGenerationOptions(
    GenerationMode = JsonSourceGenerationMode.Metadata,
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, Converters = [typeof(IPAddressConverter)])]
[JsonSerializable(typeof(TakenSettings))]
[JsonSerializable(typeof(AddressLocation))]
internal sealed partial class TakenSettingsJson : JsonSerializerContext;

/// <summary>
/// The name and the address that a node is to have: what its configuration says since it was changed; else what it has, for as long as
/// its host has that address; then, on a worker, another one in the same subnet or on the same interface. What 'init' and 'join' were
/// given stays, whatever the configuration said by then.
/// </summary>
internal sealed class OwnPlace
{
    // An address may be gone for a moment, as when a lease is renewed; and at boot an interface gets its subnets one after the other.
    private static readonly TimeSpan SameSubnetDelay = TimeSpan.FromSeconds(2), SameInterfaceDelay = TimeSpan.FromSeconds(30);
    private readonly StateFile<TakenSettings> _file;
    private readonly StateFile<AddressLocation> _locationFile;
    private readonly TimeProvider _time;
    private readonly TakenSettings _configured;
    private TakenSettings _taken;
    private AddressLocation? _location, _savedLocation;
    private long? _goneSince;

    public OwnPlace(string stateDirectory, string name, IPAddress? address, TimeProvider time, IPAddress? advertised = null)
    {
        (_file, _time) = (FileOf(stateDirectory, "settings.json", TakenSettingsJson.Default.TakenSettings), time);
        _configured = new TakenSettings { Name = name, Address = address, AdvertiseAddress = advertised };
        _taken = _file.Read() ?? _configured;
        _locationFile = FileOf(stateDirectory, "interface.json", TakenSettingsJson.Default.AddressLocation);
        _location = _savedLocation = _locationFile.Read();
    }

    /// <param name="links">The addresses that the host has.</param>
    /// <param name="nameOf">The name of an interface by its index, which changes when the interface is created again.</param>
    /// <param name="towardsManagers">The one that it reaches managers from; asked only when it is needed.</param>
    /// <returns>The address is null while the host has none that the node could be reached at.</returns>
    public NodePlace Look(Membership membership, IReadOnlyList<LinkAddress> links, Func<int, string?> nameOf,
        Func<IPAddress?> towardsManagers)
    {
        var (name, own) = OnHost(membership, links, nameOf, towardsManagers);
        var advertised = IsAdvertisedChanged ? _configured.AdvertiseAddress : membership.LocalAddress is null ? null : membership.Address;
        return own is null || advertised is null || advertised.Equals(own) ? new(name, own)
            : NodeAddresses.CanStandFor(own, advertised) ? new(name, advertised, own)
            : new(name, membership.Address, membership.LocalAddress);
    }

    private bool IsAdvertisedChanged => !Equals(_configured.AdvertiseAddress, _taken.AdvertiseAddress);

    private (string Name, IPAddress? Address) OnHost(Membership membership, IReadOnlyList<LinkAddress> links,
        Func<int, string?> nameOf, Func<IPAddress?> towardsManagers)
    {
        var host = links.Select(link => link.Address).ToHashSet();
        var name = _configured.Name != _taken.Name ? _configured.Name! : membership.NodeName;
        if (_configured.Address is { } wanted && host.Contains(wanted)
            && (!wanted.Equals(_taken.Address) || !host.Contains(membership.HostAddress)))
            return (name, wanted);
        if (links.FirstOrDefault(link => link.Address.Equals(membership.HostAddress)) is { } own)
        {
            if (nameOf(own.Interface) is { } device)
                _location = new AddressLocation(own.Address, own.PrefixLength, device);
            _goneSince = null;
            return (name, membership.HostAddress);
        }
        _goneSince ??= _time.GetTimestamp();
        // One that the configuration names is waited for, and a manager's: the others know it by that alone.
        if (_configured.Address is not null || membership.Role == NodeRole.Manager
            || towardsManagers() is not { } other || other.AddressFamily != membership.Address.AddressFamily)
            return (name, null);
        var delay = links.Where(link => link.Address.Equals(other) && HostFacts.CanBeNodeAddress(link))
            .Min(link => DelayOfMove(membership.HostAddress, link, nameOf));
        return (name, _time.GetElapsedTime(_goneSince.Value) >= delay ? other : null);
    }

    /// <returns>Null: never. Another network may be less trusted, as the internet is while a VPN is down.</returns>
    private TimeSpan? DelayOfMove(IPAddress from, LinkAddress to, Func<int, string?> nameOf)
    {
        var last = from.Equals(_location?.Address) ? _location : null;
        // The narrower prefix counts: a LAN's 10.0.0.0/8 is not the subnet of a VPN's 10.8.0.0/24.
        return NetworkPrefix.Containing(to.Address, Math.Max(to.PrefixLength, last?.PrefixLength ?? 0)).Contains(from) ? SameSubnetDelay
            : last is not null && last.Interface == nameOf(to.Interface) ? SameInterfaceDelay
            : null;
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
    /// <remarks>Also saves where the address is, for a start while it is gone.</remarks>
    /// <exception cref="IOException">The disk refuses; it is tried again.</exception>
    public void Settle(Membership membership)
    {
        if (_location is { } location && location != _savedLocation)
        {
            _locationFile.Write(location);
            _savedLocation = location;
        }
        if (Unmet(membership) is not null || (_taken == _configured && File.Exists(_file.Path)))
            return;
        _file.Write(_configured);
        _taken = _configured;
    }

    /// <summary>A damaged file is like none after an upgrade: what the node has by now is right.</summary>
    private static StateFile<T> FileOf<T>(string stateDirectory, string name, JsonTypeInfo<T> type) where T : class =>
        new(Path.Combine(stateDirectory, "identity", name), type, IfDamaged.Ignore, IfDiskRefuses.Throw);
}
