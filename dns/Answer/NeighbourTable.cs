using System.Net;
using OverlayNet.Dns.Table;

namespace OverlayNet.Dns.Answer;

/// <summary>The names of this node's <see cref="DnsNeighbour"/>s. One thread writes, any may read.</summary>
internal sealed class NeighbourTable
{
    private static readonly byte[] Unlisted = DnsName.Encode(DnsNeighbour.Unlisted);
    private readonly TaskCompletionSource _set = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile Dictionary<uint, (byte[] Name, DnsNeighbour Neighbour)[]> _byHash = [];

    /// <param name="wait">How long the first <see cref="Set"/> may take; zero: there may never be one.</param>
    public NeighbourTable(TimeSpan wait, TimeProvider time) =>
        Loaded = wait == TimeSpan.Zero ? Task.CompletedTask : Task.WhenAny(_set.Task, Task.Delay(wait, time));

    /// <summary>Until this completes, any name may be a neighbour's.</summary>
    public Task Loaded { get; }

    /// <param name="hash">Of a lower-case wire name without the root octet.</param>
    public bool MayHave(uint hash) => !Loaded.IsCompleted || _byHash.ContainsKey(hash);

    /// <returns>The names that are new, in wire form with the root octet.</returns>
    public List<byte[]> Set(IEnumerable<DnsNeighbour> neighbours)
    {
        var named = new List<(byte[] Name, DnsNeighbour Neighbour)>();
        Span<byte> wire = stackalloc byte[DnsLimits.NameLength];
        foreach (var neighbour in neighbours)
        {
            // Docker accepts aliases that no query can contain.
            var length = 0;
            if (DnsName.TryAppend(neighbour.Name.ToLowerInvariant(), wire, ref length))
                named.Add(([.. wire[..length], 0], neighbour));
        }

        var before = _byHash;
        _byHash = named.GroupBy(one => HashOf(one.Name)).ToDictionary(group => group.Key, group => group.ToArray());
        _set.TrySetResult();
        return [.. named.Select(one => one.Name).Where(name => !Named(before, name).Any())];
    }

    /// <summary>As in Docker, a link comes before a name, and only one of the client's networks answers.</summary>
    /// <param name="name">Lower-case wire form with the root octet.</param>
    /// <param name="client">See <see cref="ClientResolver.OtherAddresses"/>.</param>
    /// <returns>Addresses of both families; null: the client has no neighbour with this name.</returns>
    public IPAddress[]? Find(byte[] name, IReadOnlyList<(IPAddress Address, int PrefixLength)> client)
    {
        var named = Named(_byHash, name).ToList();
        var links = named.FindAll(one => client.Any(own => own.Address.Equals(one.OnlyFor)));
        var found = client.Select(own => new IPNetwork(own.Address, own.PrefixLength))
            .Select(subnet => named.FindAll(one => one.OnlyFor is null && one.Addresses.Any(subnet.Contains)))
            .Prepend(links).FirstOrDefault(group => group.Count > 0);
        return found?.SelectMany(one => one.Addresses).Distinct().Shuffle().ToArray();
    }

    /// <summary>Whether a name is known not to be a neighbour's name or reverse name.</summary>
    /// <inheritdoc cref="Find" path="/param"/>
    public bool Excludes(byte[] name, IReadOnlyList<(IPAddress Address, int PrefixLength)> client) =>
        DnsName.TryParseReverse(name.AsSpan(..^1), out var address, out _)
            ? !IsInSubnets(address, client)
            : _set.Task.IsCompleted && Find(name, client) is null && Find(Unlisted, client) is null;

    /// <inheritdoc cref="Find" path="/param"/>
    public static bool IsInSubnets(IPAddress address, IReadOnlyList<(IPAddress Address, int PrefixLength)> client) =>
        client.Any(own => new IPNetwork(own.Address, own.PrefixLength).Contains(address));

    /// <summary>The addresses behind the alias of one of a client's links; null: it has no such link.</summary>
    public IPAddress[]? FindLink(byte[] name, IPAddress client) =>
        Named(_byHash, name).Where(one => client.Equals(one.OnlyFor)).SelectMany(one => one.Addresses).Distinct().ToArray() is [_, ..] found
            ? found
            : null;

    private static uint HashOf(byte[] name) => NameHash.Compute(name.AsSpan(..^1));

    private static IEnumerable<DnsNeighbour> Named(Dictionary<uint, (byte[] Name, DnsNeighbour Neighbour)[]> table, byte[] name) =>
        (table.GetValueOrDefault(HashOf(name)) ?? []).Where(one => one.Name.AsSpan().SequenceEqual(name)).Select(one => one.Neighbour);
}
