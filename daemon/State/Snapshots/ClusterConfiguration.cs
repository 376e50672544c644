using System.Collections.Immutable;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>How the configurations of two registries differ, by names such as <c>network app</c>.</summary>
internal sealed record ConfigurationDifference(List<string> OnlyInFirst, List<string> OnlyInSecond, List<string> Changed);

/// <summary>
/// The part of a registry that operators decide: members, networks, services, floating VIPs, peers and catalog tokens. Nodes report the
/// rest again after a recovery, so two registries with the same configuration leave nothing to choose. Pure.
/// </summary>
internal static class ClusterConfiguration
{
    private static readonly Part[] Parts =
    [
        new Part<Node>(Kinds.Node, "node", node => node.Name, node => node.Unadmitted ? null : Settings(node)),
        new Part<Network>(Kinds.Network, "network", network => network.Name, network => network with { HasIPv6Elsewhere = false }),
        new Part<Service>(Kinds.Service, "service", service => service.Name, Settings),
        new Part<FloatingVip>(Kinds.Vip, "floating VIP", vip => vip.Name, vip => vip),
        new Part<Peer>(Kinds.Peer, "peer", peer => peer.Name, peer => (peer.Name, peer.Allow, peer.SecretHash).ToString()),
        new Part<CatalogToken>(Kinds.CatalogToken, "catalog token", token => token.Name, token => token.Revoked ? null : token),
    ];

    public static string DigestOf(Snapshot registry) => Digest(Parts.Select(part => part.Of(registry).Digest));

    public static string Digest(IEnumerable<string> lines) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join('\n', lines))), 0, 16);

    public static ConfigurationDifference Compare(Snapshot first, Snapshot second)
    {
        var tables = Array.ConvertAll(Parts, part => (First: part.Of(first).Entries, Second: part.Of(second).Entries));
        static IEnumerable<string> Only(Dictionary<string, Entry> here, Dictionary<string, Entry> other) =>
            here.Where(entry => !other.ContainsKey(entry.Key)).Select(entry => entry.Value.Name).Order(StringComparer.Ordinal);
        return new(
            [.. tables.SelectMany(pair => Only(pair.First, pair.Second))],
            [.. tables.SelectMany(pair => Only(pair.Second, pair.First))],
            [
                .. tables.SelectMany(pair => pair.First
                    .Where(entry => pair.Second.TryGetValue(entry.Key, out var other) && other != entry.Value)
                    .Select(entry => entry.Value.Name).Order(StringComparer.Ordinal)),
            ]);
    }

    private static string Settings(Node node) => string.Join(' ',
        [node.Dc, node.Role, node.Availability, .. node.Labels.OrderBy(label => label.Key, StringComparer.Ordinal).Cast<object>()]);

    private static Service Settings(Service service) => service with
    {
        FormerlyPublished = null,
        Backends = [.. service.Backends.Where(backend => backend.DrainingSinceUnixMs == 0).Select(one => one with { Servers = [] })],
        Peering = service.Peering is not { } peering ? null : peering with
        {
            Remotes = [.. peering.Remotes.Select(remote => new RemoteService(remote.Peer, remote.Export, []))],
            Inherited = null,
        },
    };

    private readonly record struct Entry(string Name, string Digest);

    /// <param name="Entries">By the objects' ids.</param>
    private sealed record Table(Dictionary<string, Entry> Entries, string Digest);

    private abstract class Part
    {
        public abstract Table Of(Snapshot registry);
    }

    /// <param name="settings">Gives an object without what the daemons derive, or text in its place; null: it does not count.</param>
    private sealed class Part<T>(ObjectKind<T> kind, string noun, Func<T, string> name, Func<T, object?> settings) : Part where T : class
    {
        private readonly ConditionalWeakTable<ImmutableDictionary<string, T>, Table> _tables = [];

        public override Table Of(Snapshot registry) => _tables.GetValue(registry.All(kind), objects =>
        {
            var entries = new Dictionary<string, Entry>();
            foreach (var (id, value) in objects)
            {
                if (settings(value) is { } decided)
                    entries[id] = new($"{noun} {name(value)}", Digest([decided as string ?? JsonSerializer.Serialize(decided, kind.Json)]));
            }
            return new(entries, Digest(entries.Select(one => $"{one.Key} {one.Value.Name} {one.Value.Digest}")
                .Order(StringComparer.Ordinal)));
        });
    }
}
