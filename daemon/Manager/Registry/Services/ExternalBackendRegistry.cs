using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>Changes one external backend of a service.</summary>
public sealed class ExternalBackendRegistry(RegistryCore core)
{
    /// <summary>Takes a name's answer: its addresses are the backend's servers from now on. Those that stay keep their state.</summary>
    /// <param name="host">As in <see cref="ExternalBackend.Host"/>.</param>
    /// <returns>Names of the services that have changed.</returns>
    public async Task<IReadOnlyList<string>> SetAddressesAsync(string host, IReadOnlyList<IPAddress> addresses,
        CancellationToken cancel = default)
    {
        var written = await core.WriteAsync(
            draft =>
            {
                var changed = new List<string>();
                foreach (var service in draft.Snapshot.ServicesWithBackend(host))
                {
                    var network = draft.Snapshot.Networks[service.NetworkId];
                    // What no client of the network could ask for would only fail its checks.
                    var reached = addresses.Where(
                        address => (address.AddressFamily == AddressFamily.InterNetwork ? network.Subnet4 : network.Subnet6) is not null)
                        .ToList();
                    var backends = service.Backends.Select(
                        backend => backend.Host != host || reached.ToHashSet().SetEquals(backend.Servers.Select(server => server.Address))
                            ? backend
                            : backend with
                            {
                                Servers =
                                    [.. reached.Select(
                                        address => backend.Servers.FirstOrDefault(server => server.Address.Equals(address))
                                            ?? ExternalBackendPlans.Begin(service, backend, address, draft.NowUnixMs))]
                            }).ToList();
                    if (backends.SequenceEqual(service.Backends, ReferenceEqualityComparer.Instance))
                        continue;
                    draft.Put(service with { Backends = backends });
                    changed.Add(service.Name);
                }
                return changed;
            }, cancel);
        foreach (var name in written.Value)
            core.Record(Kinds.Service, "backend", name, "DNS lookup", written.Revision,
                addresses.Count == 0
                    ? $"external backend {host} has no usable address"
                    : $"external backend {host} resolves to {string.Join(", ", addresses)}");
        return written.Value;
    }

    /// <summary>Drains, activates or weighs an external backend, as an operator does with a container.</summary>
    /// <param name="reference">Its place, or a server's name or id.</param>
    /// <exception cref="RegistryException">It is unknown or ambiguous, or something else is to be changed.</exception>
    public async Task<Written<Endpoint>> UpdateAsync(
        string reference, string? network, EndpointUpdateRequest request, string by = "local", CancellationToken cancel = default)
    {
        if (request != new EndpointUpdateRequest { State = request.State, Weight = request.Weight }
            || request.State is not (null or EndpointState.Healthy or EndpointState.Draining))
            throw Refuse.Invalid("external-backend", "endpoint", reference,
                "this is an external backend; endpoint commands can only drain it, activate it or change its weight",
                "change other settings on its service: overlaynet service update --backend");
        var found = Resolve.External(core.Current, reference, network) ?? throw Refuse.NotFound(Kinds.Endpoint, reference);
        var written = await core.WriteAsync(
            draft =>
            {
                if (draft.Snapshot.FindBackend(found.Id)?.Endpoint is not { } server
                    || !draft.Snapshot.Services.TryGetValue(server.ServiceId!, out var service))
                    throw Refuse.NotFound(Kinds.Endpoint, reference);
                draft.CheckPrecondition(Kinds.Service.Key(service.Id), server);
                draft.Put(
                    service with
                    {
                        Backends =
                            [.. service.Backends.Select(
                                backend => backend.Servers.All(one => ExternalServers.IdOf(service, backend, one) != server.Id)
                                    ? backend
                                    : backend with
                                    {
                                        Weight = Names.Weight(request.Weight ?? backend.Weight),
                                        DrainingSinceUnixMs = request.State switch
                                        {
                                            EndpointState.Draining =>
                                                backend.DrainingSinceUnixMs == 0 ? draft.NowUnixMs : backend.DrainingSinceUnixMs,
                                            EndpointState.Healthy => 0,
                                            _ => backend.DrainingSinceUnixMs,
                                        },
                                    })]
                    });
                return server;
            }, cancel);
        var after = core.Current.FindBackend(found.Id)?.Endpoint ?? written.Value;
        core.Record(Kinds.Endpoint, "update", after.Name, by, written.Revision, $"{after.State}, weight {after.Weight}".ToLowerInvariant());
        return written with { Value = after };
    }
}
