using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Sync;

/// <summary>The changes that an adapter can ask a manager for. Each returns the revision that has it.</summary>
public interface IRegistryWriter
{
    Task<(Network Network, long Revision)> CreateNetworkAsync(NetworkCreateRequest request, CancellationToken cancellation);
    Task<(Network Network, long Revision)> UpdateNetworkAsync(string id, NetworkUpdateRequest request, CancellationToken cancellation);
    Task<long> DeleteNetworkAsync(string id, CancellationToken cancellation);
    Task<(Service Service, long Revision)> CreateServiceAsync(ServiceCreateRequest request, CancellationToken cancellation);
    Task<(Endpoint Endpoint, long Revision)> UpdateEndpointAsync(string id, EndpointUpdateRequest request, CancellationToken cancellation);
    Task<long> ChangeRegistrationsAsync(string nodeId, RegistrationChanges changes, CancellationToken cancellation);
}
