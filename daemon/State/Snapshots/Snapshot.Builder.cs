using System.Collections.Immutable;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

public sealed partial class Snapshot
{
    /// <summary>Takes changes, and keeps the indexes in step with them.</summary>
    internal sealed class Builder
    {
        // An ImmutableDictionary.Builder for each kind that is in use, at ObjectKind.Index.
        private readonly object?[] _tables = new object?[Kinds.All.Length];
        private readonly SecondaryIndexes?[] _indexes = new SecondaryIndexes?[Kinds.All.Length];

        public Builder()
        {
        }

        public Builder(Snapshot from)
        {
            Origin = from;
            ClusterId = from.ClusterId;
            ClusterDomain = from.ClusterDomain;
            Incarnation = from.Incarnation;
            ExternalServers = from._externalServers.ToBuilder();
            ByName = from._byName.ToBuilder();
            ServiceEndpoints = new(from._serviceEndpoints);
            NetworkEndpoints = new(from._networkEndpoints);
            NetworkServices = new(from._networkServices);
            NodeEndpoints = new(from._nodeEndpoints);
            Ailing = from._ailing.ToBuilder();
        }

        /// <summary>What is being changed; null: the snapshot is built from nothing.</summary>
        public Snapshot? Origin { get; }
        public List<string> ChangedEndpoints { get; } = [];
        public string ClusterId { get; init; } = "";
        public string ClusterDomain { get; init; } = "";
        public long Incarnation { get; init; }
        public long Revision { get; init; }
        public string? HistoryName { get; init; }

        /// <summary>By service; absent: it has none.</summary>
        public ImmutableDictionary<string, IReadOnlyList<Backend>>.Builder ExternalServers { get; } =
            ImmutableDictionary.CreateBuilder<string, IReadOnlyList<Backend>>();
        public ImmutableDictionary<NameKey, Ids>.Builder ByName { get; } = ImmutableDictionary.CreateBuilder<NameKey, Ids>();
        public IndexBuilder ServiceEndpoints { get; } = new();
        public IndexBuilder NetworkEndpoints { get; } = new();
        public IndexBuilder NetworkServices { get; } = new();
        public IndexBuilder NodeEndpoints { get; } = new();
        public ImmutableHashSet<string>.Builder Ailing { get; } = NoIds.ToBuilder();

        public object[] Freeze() => Array.ConvertAll(Kinds.All,
            kind => _tables[kind.Index] is null && Origin is not null ? Origin._tables[kind.Index] : kind.Freeze(_tables[kind.Index]));

        public SecondaryIndexes[] FreezeIndexes() =>
            Array.ConvertAll(Kinds.All, kind => _indexes[kind.Index] ?? Origin?.IndexesOf(kind) ?? new());

        public void Put<T>(ObjectKind<T> kind, T value) where T : class
        {
            var id = kind.IdOf(value);
            Indexes(kind).Update(id, Remove(kind, id), value);
            if (value is Endpoint endpoint)
                value = (T)(object)Lean(endpoint);
            Table(kind)[id] = value;
            if (NameKeyOf(kind, value) is { } key)
                ByName[key] = ByName.GetValueOrDefault(key).With(id);
            AddToIndexes(value);
        }

        public void Delete<T>(ObjectKind<T> kind, string id) where T : class => Indexes(kind).Update(id, Remove(kind, id), null);

        private SecondaryIndexes Indexes(ObjectKind kind) => _indexes[kind.Index] ??= Origin?.IndexesOf(kind).Copy() ?? new();

        private T? Remove<T>(ObjectKind<T> kind, string id) where T : class
        {
            if (typeof(T) == typeof(Endpoint) && Origin is not null)
                ChangedEndpoints.Add(id);
            if (!Table(kind).Remove(id, out var value))
                return null;
            if (NameKeyOf(kind, value) is { } key)
                RemoveName(key, id);
            RemoveFromIndexes(value);
            return value;
        }

        private ImmutableDictionary<string, T>.Builder Table<T>(ObjectKind<T> kind) where T : class =>
            (ImmutableDictionary<string, T>.Builder)(_tables[kind.Index] ??=
                Origin?.All(kind).ToBuilder() ?? ImmutableDictionary.CreateBuilder<string, T>());

        private static NameKey? NameKeyOf<T>(ObjectKind<T> kind, T value) where T : class =>
            kind.NameOf is null ? null : new NameKey(kind, kind.NetworkOf?.Invoke(value) ?? "", kind.NameOf(value));

        private void AddToIndexes(object value)
        {
            if (value is Service service)
            {
                NetworkServices.Add(service.NetworkId, service.Id);
                if (Contracts.ExternalServers.Of(service) is { Count: > 0 } servers)
                    ExternalServers[service.Id] = servers;
            }
            if (value is not Endpoint endpoint)
                return;
            NetworkEndpoints.Add(endpoint.NetworkId, endpoint.Id);
            NodeEndpoints.Add(endpoint.NodeId, endpoint.Id);
            if (Ails(endpoint.State) || endpoint.FurtherServices.Any(further => Ails(further.State))
                || RuntimeStates.Of(endpoint) == RuntimeState.Unhealthy)
                Ailing.Add(endpoint.Id);
            foreach (var serviceId in endpoint.Served())
                ServiceEndpoints.Add(serviceId, endpoint.Id);
        }

        private void RemoveFromIndexes(object value)
        {
            if (value is Service service)
            {
                NetworkServices.Remove(service.NetworkId, service.Id);
                ExternalServers.Remove(service.Id);
            }
            if (value is not Endpoint endpoint)
                return;
            NetworkEndpoints.Remove(endpoint.NetworkId, endpoint.Id);
            NodeEndpoints.Remove(endpoint.NodeId, endpoint.Id);
            Ailing.Remove(endpoint.Id);
            foreach (var serviceId in endpoint.Served())
                ServiceEndpoints.Remove(serviceId, endpoint.Id);
        }

        private static bool Ails(EndpointState state) => state is not (EndpointState.Healthy or EndpointState.Starting);

        /// <summary>The same endpoint with what it has in common with others held once: there may be many, and each comes with copies of
        /// its own.</summary>
        private Endpoint Lean(Endpoint endpoint)
        {
            var node = Table(Kinds.Node).GetValueOrDefault(endpoint.NodeId)?.Id ?? endpoint.NodeId;
            var network = Table(Kinds.Network).GetValueOrDefault(endpoint.NetworkId)?.Id ?? endpoint.NetworkId;
            var service = endpoint.ServiceId is null ? null : Table(Kinds.Service).GetValueOrDefault(endpoint.ServiceId)?.Id
                ?? endpoint.ServiceId;
            var aliases = endpoint.Aliases.Count == 0 ? [] : endpoint.Aliases;
            var labels = endpoint.Labels.Count == 0 ? NoLabels.Instance : endpoint.Labels;
            var name = endpoint.Interface == UsualInterface ? UsualInterface : endpoint.Interface;
            // Planners know by reference what stayed the same.
            return ReferenceEquals(node, endpoint.NodeId)
                && ReferenceEquals(network, endpoint.NetworkId) && ReferenceEquals(service, endpoint.ServiceId)
                && ReferenceEquals(aliases, endpoint.Aliases)
                && ReferenceEquals(labels, endpoint.Labels) && ReferenceEquals(name, endpoint.Interface)
                ? endpoint
                : endpoint with
                {
                    NodeId = node,
                    NetworkId = network,
                    ServiceId = service,
                    Aliases = aliases,
                    Labels = labels,
                    Interface = name,
                };
        }

        private void RemoveName(NameKey key, string id)
        {
            var left = ByName.GetValueOrDefault(key).Without(id);
            if (left.IsEmpty)
                ByName.Remove(key);
            else
                ByName[key] = left;
        }
    }
}
