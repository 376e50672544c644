using System.Collections.Immutable;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

public sealed partial class Snapshot
{
    /// <summary>Takes changes, and keeps the indexes in step with them.</summary>
    private sealed class Builder
    {
        public Builder()
        {
        }

        public Builder(Snapshot from)
        {
            Origin = from;
            ClusterId = from.ClusterId;
            ClusterDomain = from.ClusterDomain;
            Incarnation = from.Incarnation;
            Nodes = from.Nodes.ToBuilder();
            Networks = from.Networks.ToBuilder();
            Services = from.Services.ToBuilder();
            Endpoints = from.Endpoints.ToBuilder();
            FurtherServers = from._furtherServers.ToBuilder();
            ExternalServers = from._externalServers.ToBuilder();
            Vips = from.Vips.ToBuilder();
            VipHolders = from.VipHolders.ToBuilder();
            Peers = from.Peers.ToBuilder();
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
        public ImmutableDictionary<string, Node>.Builder Nodes { get; } = ImmutableDictionary.CreateBuilder<string, Node>();
        public ImmutableDictionary<string, Network>.Builder Networks { get; } = ImmutableDictionary.CreateBuilder<string, Network>();
        public ImmutableDictionary<string, Service>.Builder Services { get; } = ImmutableDictionary.CreateBuilder<string, Service>();
        public ImmutableDictionary<string, Endpoint>.Builder Endpoints { get; } = ImmutableDictionary.CreateBuilder<string, Endpoint>();

        /// <summary>Endpoints as their further services see them, by the real server's id.</summary>
        public ImmutableDictionary<string, Endpoint>.Builder FurtherServers { get; } =
            ImmutableDictionary.CreateBuilder<string, Endpoint>();

        /// <summary>By service; absent: it has none.</summary>
        public ImmutableDictionary<string, IReadOnlyList<Endpoint>>.Builder ExternalServers { get; } =
            ImmutableDictionary.CreateBuilder<string, IReadOnlyList<Endpoint>>();
        public ImmutableDictionary<string, FloatingVip>.Builder Vips { get; } = ImmutableDictionary.CreateBuilder<string, FloatingVip>();
        public ImmutableDictionary<string, VipHolder>.Builder VipHolders { get; } = ImmutableDictionary.CreateBuilder<string, VipHolder>();
        public ImmutableDictionary<string, Peer>.Builder Peers { get; } = ImmutableDictionary.CreateBuilder<string, Peer>();
        public ImmutableDictionary<NameKey, Ids>.Builder ByName { get; } = ImmutableDictionary.CreateBuilder<NameKey, Ids>();
        public IndexBuilder ServiceEndpoints { get; } = new();
        public IndexBuilder NetworkEndpoints { get; } = new();
        public IndexBuilder NetworkServices { get; } = new();
        public IndexBuilder NodeEndpoints { get; } = new();
        public ImmutableHashSet<string>.Builder Ailing { get; } = NoIds.ToBuilder();

        public void Apply(RegistryChange change)
        {
            if (change.Node is not null)
                Put(change.Node);
            if (change.Network is not null)
                Put(change.Network);
            if (change.Service is not null)
                Put(change.Service);
            if (change.Endpoint is not null)
                Put(change.Endpoint);
            if (change.Vip is not null)
                Put(change.Vip);
            if (change.VipHolder is not null)
                VipHolders[change.VipHolder.Set] = change.VipHolder;
            if (change.Peer is not null)
                Peers[change.Peer.Id] = change.Peer;
            if (change.DeletedId is not null)
                Delete(change.DeletedKind, change.DeletedId);
        }

        public void Put(Node node)
        {
            Delete(Kinds.Node, node.Id);
            Nodes[node.Id] = node;
            AddName(new NameKey(Kinds.Node, "", node.Name), node.Id);
        }

        public void Put(Network network)
        {
            Delete(Kinds.Network, network.Id);
            Networks[network.Id] = network;
            AddName(new NameKey(Kinds.Network, "", network.Name), network.Id);
        }

        public void Put(Service service)
        {
            Delete(Kinds.Service, service.Id);
            Services[service.Id] = service;
            AddName(new NameKey(Kinds.Service, service.NetworkId, service.Name), service.Id);
            NetworkServices.Add(service.NetworkId, service.Id);
            if (Contracts.ExternalServers.Of(service) is { Count: > 0 } servers)
                ExternalServers[service.Id] = servers;
        }

        public void Put(Endpoint endpoint)
        {
            Delete(Kinds.Endpoint, endpoint.Id);
            endpoint = Lean(endpoint);
            Endpoints[endpoint.Id] = endpoint;
            AddName(new NameKey(Kinds.Endpoint, endpoint.NetworkId, endpoint.Name), endpoint.Id);
            NetworkEndpoints.Add(endpoint.NetworkId, endpoint.Id);
            NodeEndpoints.Add(endpoint.NodeId, endpoint.Id);
            if (Ails(endpoint.State) || endpoint.FurtherServices.Any(further => Ails(further.State)))
                Ailing.Add(endpoint.Id);
            if (endpoint.ServiceId is not null)
                ServiceEndpoints.Add(endpoint.ServiceId, endpoint.Id);
            foreach (var further in endpoint.FurtherServices)
            {
                FurtherServers[ServerId(endpoint, further)] = Seen(endpoint, further);
                ServiceEndpoints.Add(further.ServiceId, ServerId(endpoint, further));
            }
        }

        public void Put(FloatingVip vip)
        {
            Delete(Kinds.Vip, vip.Id);
            Vips[vip.Id] = vip;
            AddName(new NameKey(Kinds.Vip, "", vip.Name), vip.Id);
        }

        private void Delete(string? kind, string id)
        {
            // Each Put comes here too.
            if (kind == Kinds.Endpoint && Origin is not null)
                ChangedEndpoints.Add(id);
            switch (kind)
            {
                case Kinds.Vip when Vips.Remove(id, out var vip):
                    RemoveName(new NameKey(Kinds.Vip, "", vip.Name), id);
                    break;
                case Kinds.Peer:
                    Peers.Remove(id);
                    break;
                case Kinds.VipHolder:
                    VipHolders.Remove(id);
                    break;
                case Kinds.Node when Nodes.Remove(id, out var node):
                    RemoveName(new NameKey(Kinds.Node, "", node.Name), id);
                    break;
                case Kinds.Network when Networks.Remove(id, out var network):
                    RemoveName(new NameKey(Kinds.Network, "", network.Name), id);
                    break;
                case Kinds.Service when Services.Remove(id, out var service):
                    RemoveName(new NameKey(Kinds.Service, service.NetworkId, service.Name), id);
                    NetworkServices.Remove(service.NetworkId, id);
                    ExternalServers.Remove(id);
                    break;
                case Kinds.Endpoint when Endpoints.Remove(id, out var endpoint):
                    RemoveName(new NameKey(Kinds.Endpoint, endpoint.NetworkId, endpoint.Name), id);
                    NetworkEndpoints.Remove(endpoint.NetworkId, id);
                    NodeEndpoints.Remove(endpoint.NodeId, id);
                    Ailing.Remove(id);
                    if (endpoint.ServiceId is not null)
                        ServiceEndpoints.Remove(endpoint.ServiceId, id);
                    foreach (var further in endpoint.FurtherServices)
                    {
                        FurtherServers.Remove(ServerId(endpoint, further));
                        ServiceEndpoints.Remove(further.ServiceId, ServerId(endpoint, further));
                    }
                    break;
            }
        }

        private static bool Ails(EndpointState state) => state is not (EndpointState.Healthy or EndpointState.Starting);

        private static Endpoint Seen(Endpoint endpoint, FurtherService further)
        {
            var state = endpoint.StateFor(further.ServiceId);
            return endpoint with
            {
                Id = ServerId(endpoint, further),
                ServiceId = further.ServiceId,
                FurtherServices = [],
                State = state,
                StateSinceUnixMs = state == further.State ? further.StateSinceUnixMs : endpoint.StateSinceUnixMs,
                RampEighths = further.RampEighths,
                Weight = further.Weight ?? endpoint.Weight,
                Health = further.Health,
                Labels = ServedServices.LabelsFor(endpoint, further),
            };
        }

        /// <summary>The same endpoint with what it has in common with others held once: there may be many, and each comes with copies of
        /// its own.</summary>
        private Endpoint Lean(Endpoint endpoint)
        {
            var node = Nodes.GetValueOrDefault(endpoint.NodeId)?.Id ?? endpoint.NodeId;
            var network = Networks.GetValueOrDefault(endpoint.NetworkId)?.Id ?? endpoint.NetworkId;
            var service = endpoint.ServiceId is null ? null : Services.GetValueOrDefault(endpoint.ServiceId)?.Id ?? endpoint.ServiceId;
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

        private void AddName(NameKey key, string id) => ByName[key] = ByName.GetValueOrDefault(key).With(id);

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
