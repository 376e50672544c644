using System.Collections.Immutable;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Consul;

/// <summary>Consul's rules for changing a node's registrations, and who may change which. Pure.</summary>
/// <param name="isTrusted">The caller is on the loopback address or has the token. Others may change only containers.</param>
internal sealed class RegistrationEdit(ImmutableDictionary<string, LocalRegistration> all, string nodeId, bool isTrusted)
{
    public const string NodeMaintenance = "_node_maintenance", ServiceMaintenance = "_service_maintenance:";
    private const int MaxBytes = 128 << 10;

    public ImmutableDictionary<string, LocalRegistration> All { get; private set; } = all;

    public void Register(Registration service, IReadOnlyList<LocalCheck> checks, bool replaceChecks)
    {
        Authorize(service);
        var before = Find(service.ServiceId);
        // Earlier releases kept one check for a container, so its clients do not ask for this.
        replaceChecks |= service.EndpointId is not null && checks.Count == 1 && before?.Checks is [{ Definition: not null }];
        if (before?.Service.Address == service.Address)
            service = service with { Resolved = before.Service.Resolved };
        // Results and targets of checks hold for one container, or for the host.
        var kept = before is null || before.Service.EndpointId != service.EndpointId ? []
            : before.Checks.Where(old => !replaceChecks || checks.Any(check => check.State.Id == old.State.Id));
        Put(new LocalRegistration(service, [.. kept]));
        foreach (var check in checks)
            AddCheck(service.ServiceId, check);
    }

    public void Deregister(string serviceId) => All = All.Remove(Require(serviceId).Service.ServiceId);

    /// <summary>A check ID is unique on a node. Registering it again moves the check, which keeps its status.</summary>
    public void AddCheck(string serviceId, LocalCheck check)
    {
        if (OwnerOf(check.State.Id)?.Find(check.State.Id) is { } before)
        {
            var state = check.State with { Status = before.State.Status, Output = before.State.Output };
            check = check with { State = state, StatusSince = before.StatusSince };
            // Some clients register again every few seconds, which must not restart the check and its counts.
            if (Find(serviceId)?.Find(state.Id)?.Definition is { } running && Json(running) == Json(check.Definition!))
                check = check with { Definition = running };
            RemoveCheck(check.State.Id);
        }
        Put(Require(serviceId).With(check));
    }

    public void RemoveCheck(string checkId)
    {
        if (OwnerOf(checkId) is { } owner)
            Put(owner.Without(checkId));
    }

    public void SetMaintenance(string serviceId, bool enable, string? reason)
    {
        var owner = Require(serviceId);
        var (id, name) = serviceId == Registration.NodeChecks ? (NodeMaintenance, "Node") : (ServiceMaintenance + serviceId, "Service");
        var state = new RegisteredCheck(id, $"{name} Maintenance Mode", "maintenance", RegisteredCheck.Critical,
            reason ?? "No reason was given.");
        if (enable == (owner.Find(id) is null))
            Put(enable ? owner.With(new LocalCheck(state, null)) : owner.Without(id));
    }

    public LocalRegistration? OwnerOf(string checkId) =>
        All.Values.FirstOrDefault(one => one.Find(checkId) is not null) is { } owner ? Find(owner.Service.ServiceId) : null;

    public LocalRegistration? Find(string serviceId)
    {
        var found = All.GetValueOrDefault(serviceId) ?? (serviceId != Registration.NodeChecks ? null : new LocalRegistration(
            new Registration { Id = Registration.IdOf(nodeId, serviceId), NodeId = nodeId, ServiceId = serviceId, Name = serviceId }, []));
        if (found is not null)
            Authorize(found.Service);
        return found;
    }

    private static string Json(CheckDefinition check) => JsonSerializer.Serialize(check, LocalRegistrationJson.Default.CheckDefinition);

    private LocalRegistration Require(string serviceId) => Find(serviceId) ?? throw ConsulException.UnknownService(serviceId);

    private void Authorize(Registration service)
    {
        if (service.EndpointId is null && !isTrusted)
            throw new ConsulException(StatusCodes.Status403Forbidden,
                "Permission denied: host services and node checks can be changed only from the node's loopback address, or with the " +
                "token (consul.tokenFile); to register a container, give its overlay address as Address");
    }

    private void Put(LocalRegistration changed)
    {
        var id = changed.Service.ServiceId;
        Limits.Check("Checks", changed.Checks.Count(check => check.Definition is not null), Limits.ChecksPerRegistration, "checks");
        var bare = changed.Service with { Checks = [.. changed.Checks.Select(check => check.State with { Output = "" })] };
        Limits.Check("body", JsonSerializer.SerializeToUtf8Bytes(bare, OverlayNetJson.Default.Registration).Length, MaxBytes, "bytes");
        All = id == Registration.NodeChecks && changed.Checks.Count == 0 ? All.Remove(id) : All.SetItem(id, changed);
        Limits.Check("ID", All.Count, Limits.RegistrationsPerNode, "instances on a node");
    }
}
