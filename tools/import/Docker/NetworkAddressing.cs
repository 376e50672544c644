using System.Buffers.Binary;
using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;

namespace OverlayNet.Tools.Import.Docker;

/// <summary>Converts Docker's address pools to subnets, gateways and ranges that the cluster can give a network.</summary>
internal sealed class NetworkAddressing(ExistingCluster cluster, Imported into, List<Problem> problems)
{
    private sealed record Pool(IPNetwork Subnet, IPNetwork? Range = null, IPAddress? Gateway = null);

    // The registry's bounds: a subnet has room for a gateway, a node and a container.
    private const int ShortestPrefix = 8, HostBits = 3;

    private readonly UsedSubnets _used = new(
    [
        .. "0.0.0.0/8 127.0.0.0/8 169.254.0.0/16 224.0.0.0/3 ::/8 fe80::/10 ff00::/8".Split(' ')
            .Select(range => (IPNetwork.Parse(range), $"the special-purpose range {range}")),
        .. cluster.UsedSubnets(),
    ]);

    /// <param name="existing">The cluster's network of this name, whose addressing cannot change.</param>
    public List<Setting?> Settings(SourceNetwork network, string name, Network? existing)
    {
        var four = Choose(network, name, existing, isSix: false);
        var six = network.HasIPv6 == false ? null : Choose(network, name, existing, isSix: true);
        var wantsSix = network.HasIPv6 ?? network.Pools.Any(IsSix);
        if (existing is null)
        {
            six ??= wantsSix ? Generate(name, isSix: true) : null;
            // The registry would create an IPv6-only network, which Docker cannot use.
            four ??= six is null ? null : Generate(name, isSix: false) ?? throw new InputException(network.Place,
                $"no /24 in 10.104.0.0/13 is free for network '{name}'", "give the network an IPv4 subnet");
        }
        else if (wantsSix && existing is { Subnet4: { } subnet4, Subnet6: { } subnet6 })
        {
            (four, six) = (four ?? new Pool(subnet4), six ?? new Pool(subnet6));
        }
        else if (wantsSix && six is null && existing.Subnet6 is null)
        {
            into.Note(network.Place, $"network '{name}' stays without IPv6, because an existing network's subnets cannot change",
                $"to add IPv6, remove the network ('overlaynet network rm {name}') and repeat the import");
        }
        var range = existing is not null ? existing.IpRange4 : DynamicRange(network, four, six) ?? four?.Range;
        return
        [
            Imported.One("subnet", (four?.Subnet ?? (range is null ? null : existing?.Subnet4))?.ToString()),
            Imported.One("subnet6", six?.Subnet.ToString()),
            Imported.One("ip-range", range?.ToString()),
            Imported.One("gateway", four?.Gateway?.ToString()),
            Imported.One("gateway6", six?.Gateway?.ToString()),
        ];
    }

    private Pool? Choose(SourceNetwork network, string name, Network? existing, bool isSix)
    {
        var pools = network.Pools.Where(pool => IsSix(pool) == isSix).ToList();
        foreach (var further in pools.Skip(1))
            into.Note(further.Place, $"subnet {further.Subnet} is not imported, because a network has one subnet per address family",
                "make the first subnet large enough");
        if (pools.Count == 0 || Parse(pools[0]) is not { } pool)
            return null;
        if ((Obstacle(pool.Subnet, existing, isSix) ?? (existing is null ? Shortage(network, pool.Subnet) : null)) is not { } obstacle)
        {
            _used.Add(pool.Subnet, $"network '{name}'");
            if (isSix || existing is not null || pool.Range is not { } range || Shortage(network, range) is not { } shortage)
                return pool;
            into.Note(pools[0].Place, $"the address range {range} is not imported: {shortage}",
                "addresses are assigned from the whole subnet");
            return pool with { Range = null };
        }
        if (network.StaticAddresses.Any(pool.Subnet.Contains))
            problems.Add(new Problem(pools[0].Place, $"subnet {pool.Subnet} has static addresses, but cannot be used: {obstacle}",
                "if the project is running, stop it with 'docker compose down'; otherwise choose another subnet and other addresses"));
        else
            into.Note(pools[0].Place, $"subnet {pool.Subnet} is not imported: {obstacle}",
                "the network has another subnet, so update any configuration that names this one");
        return null;
    }

    private string? Obstacle(IPNetwork subnet, Network? existing, bool isSix)
    {
        if (existing is not null)
            return subnet == (isSix ? existing.Subnet6 : existing.Subnet4) ? null : $"network '{existing.Name}' exists without it";
        var longest = (isSix ? 128 : 32) - HostBits;
        if (subnet.PrefixLength < ShortestPrefix || subnet.PrefixLength > longest)
            return $"its prefix length is not between {ShortestPrefix} and {longest}";
        return _used.UserOf(subnet) is { } user ? $"it overlaps {user}" : null;
    }

    /// <summary>Each service needs an address for its service VIP besides its container's, and so does each node.</summary>
    private static string? Shortage(SourceNetwork network, IPNetwork range)
    {
        // The first and the last address, the gateway and one node.
        const int overhead = 4;
        var (needed, hostBits) = (overhead + network.AddressesNeeded, range.BaseAddress.GetAddressBytes().Length * 8 - range.PrefixLength);
        return network.AddressesNeeded > 0 && hostBits < 31 && needed > 1 << hostBits
            ? $"it has {1 << hostBits} addresses, and the containers, their service VIPs and a node need {needed}"
            : null;
    }

    private Pool? Parse(SourcePool source)
    {
        if (!IPNetwork.TryParse(source.Subnet, out var subnet))
            return Refuse($"'{source.Subnet}' is not a subnet", "write it as 10.1.0.0/24 or fd00:1::/64");
        IPNetwork range = default;
        if (source.Range is not null
            && !(IPNetwork.TryParse(source.Range, out range) && range.PrefixLength >= subnet.PrefixLength
                && subnet.Contains(range.BaseAddress)))
            return Refuse($"the address range '{source.Range}' is not a part of subnet {subnet}", "correct the range, or leave it out");
        IPAddress? gateway = null;
        if (source.Gateway is not null
            && !(IPAddress.TryParse(source.Gateway, out gateway) && subnet.Contains(gateway) && !gateway.Equals(subnet.BaseAddress)
                && (IsSix(source) || subnet.Contains(Address4(Number(gateway) + 1)))))
            return Refuse($"the gateway '{source.Gateway}' is not a host address in subnet {subnet}", "correct it, or leave it out");
        if (source.Range is not null && IsSix(source))
            into.Note(source.Place, $"the IPv6 address range {range} is not imported", "addresses are assigned from the whole subnet");
        return new Pool(subnet, source.Range is null ? null : range, gateway);

        Pool? Refuse(string message, string remedy)
        {
            problems.Add(new Problem(source.Place, message, remedy));
            return null;
        }
    }

    /// <summary>A free unique local /64, or a free /24 in the upper half of the registry's automatic range, derived from a name.</summary>
    private Pool? Generate(string name, bool isSix)
    {
        const int attempts = 256;
        var free = Enumerable.Range(0, attempts).Select(attempt => DockerNames.Hash($"{name}/{attempt}"))
            .Select(hash => isSix
                ? new IPNetwork(new IPAddress([0xfd, .. hash[..5], .. new byte[10]]), 64)
                : new IPNetwork(new IPAddress([10, (byte)(104 + hash[0] % 8), hash[1], 0]), 24))
            .Where(subnet => _used.UserOf(subnet) is null).Select(subnet => new Pool(subnet)).FirstOrDefault();
        if (free is not null)
            _used.Add(free.Subnet, $"network '{name}'");
        return free;
    }

    /// <summary>
    /// Service VIPs and nodes get their addresses before any container starts, and would take static ones. So automatic assignment is
    /// limited to the largest part of the subnet that has none.
    /// </summary>
    private IPNetwork? DynamicRange(SourceNetwork network, Pool? pool, Pool? six)
    {
        if (pool is null)
            return null;
        var whole = pool.Range ?? pool.Subnet;
        var statics = network.StaticAddresses.Select(address =>
            six?.Subnet.Contains(address) == true ? Paired(address, six, pool) : address)
            .OfType<IPAddress>().Where(whole.Contains).ToList();
        if (statics.Count == 0)
            return null;
        for (var length = whole.PrefixLength + 1; length <= 32 - HostBits; length++)
        {
            var occupied = statics.Select(address => Prefixes.Of(address, length)).ToHashSet();
            for (var part = (1u << (length - whole.PrefixLength)); part-- > 0;)
            {
                var range = new IPNetwork(Address4(Number(whole.BaseAddress) + (part << (32 - length))), length);
                if (!occupied.Contains(range))
                    return Noted(range);
            }
        }
        into.Note(network.Place, $"service VIPs and nodes may take the static addresses in subnet {pool.Subnet}", "use a larger subnet");
        return null;

        IPNetwork Noted(IPNetwork range)
        {
            if (Shortage(network with { AddressesNeeded = network.AddressesNeeded - statics.Count }, range) is { } shortage)
                into.Note(network.Place, $"{range}, the part of the subnet without static addresses, may be too small: {shortage}",
                    "use a larger subnet, or keep the static addresses together");
            return range;
        }
    }

    /// <summary>The IPv4 address whose owner would get this IPv6 address, which has the same place in its subnet; null: none.</summary>
    private static IPAddress? Paired(IPAddress address, Pool six, Pool four)
    {
        var offset = BinaryPrimitives.ReadUInt128BigEndian(address.GetAddressBytes())
            - BinaryPrimitives.ReadUInt128BigEndian(six.Subnet.BaseAddress.GetAddressBytes());
        return offset >> (32 - four.Subnet.PrefixLength) == 0 ? Address4(Number(four.Subnet.BaseAddress) + (uint)offset) : null;
    }

    private static bool IsSix(SourcePool pool) => pool.Subnet.Contains(':', StringComparison.Ordinal);

    private static uint Number(IPAddress address) => BinaryPrimitives.ReadUInt32BigEndian(address.GetAddressBytes());

    private static IPAddress Address4(uint number) => new([(byte)(number >> 24), (byte)(number >> 16), (byte)(number >> 8), (byte)number]);
}
