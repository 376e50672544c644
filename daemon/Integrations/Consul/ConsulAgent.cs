using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using static OverlayNet.Daemon.Consul.ConsulBody;

namespace OverlayNet.Daemon.Consul;

/// <summary>Carries out one write request to the agent. It takes effect on this node at once, with or without a manager.</summary>
internal sealed class ConsulAgent(ConsulCall call)
{
    private IConsulNode Agent => call.Runtime.Agent;

    private Snapshot Current => Agent.Cluster.Current;

    private CancellationToken Cancel => call.Context.RequestAborted;

    private UnregisteredBackends Backends => new(Agent, Cancel);

    /// <summary>For lookups and trials: nothing is stored.</summary>
    private RegistrationEdit Local => new(call.Runtime.Store.All, Agent.Cluster.NodeId, call.IsTrusted);

    private CheckRequest Checks => new(Current, call.Runtime.AllowsScripts, call.IsTrusted, call.Runtime.Time);

    public async Task RegisterAsync()
    {
        var body = await BodyAsync(call.Context);
        var service = ServiceRequest.Read(body, Current, Agent.Cluster.NodeId, call.Caller);
        var checks = ServiceRequest.Checks(body, service).Select(one => Checks.Read(one.Body, service, one.Id, one.Name)).ToList();
        var replace = call.Flag("replace-existing-checks");
        Local.Register(service, checks, replace);
        if (RegisteredContainers.EndpointOf(Current, service) is { } container)
            await CreateServiceAsync(service, container, checks);
        if (RegisteredContainers.ServiceOf(Current, service) is null)
            RequireNewManagers();
        if (Local.Find(service.ServiceId) is null && Backends.Find(service.ServiceId) is { } earlier
            && !earlier.Labels.ContainsKey(ConsulLabels.Applied) && earlier.Id != RegisteredContainers.BackendOf(Current, service)?.Id)
            await Backends.DeregisterAsync(earlier);
        await ChangeAsync(edit => edit.Register(service, checks, replace));
    }

    public Task DeregisterAsync(string id) =>
        Local.Find(id) is null ? Backends.DeregisterAsync(Backends.Require(id)) : ChangeAsync(edit => edit.Deregister(id));

    /// <param name="id">Of an instance, or <see cref="Registration.NodeChecks"/>.</param>
    public Task SetMaintenanceAsync(string id)
    {
        var enable = QueryFlag("enable", call.Query("enable"));
        if (id == Registration.NodeChecks)
            RequireNewManagers();
        // An operator may have put the backend of a registered container into maintenance.
        if (Local.Find(id) is not { } own
            || (!enable && own.Checks.All(check => check.Definition is not null) && Backends.Find(id) is not null))
            return Backends.SetMaintenanceAsync(Backends.Require(id), enable);
        return ChangeAsync(edit => edit.SetMaintenance(id, enable, call.Query("reason")));
    }

    public async Task RegisterCheckAsync()
    {
        var body = await BodyAsync(call.Context);
        var id = Identifier(body, "ID") ?? Identifier(body, "CheckID") ?? Identifier(body, "Name") ?? throw Bad("Missing check name");
        var serviceId = Text(body, "ServiceID") ?? Registration.NodeChecks;
        body.Remove("CheckID");
        if (serviceId == Registration.NodeChecks)
            RequireNewManagers();
        if (Local.Find(serviceId) is { } owner)
        {
            var check = Checks.Read(body, owner.Service, id, id);
            await ChangeAsync(edit => edit.AddCheck(serviceId, check));
            return;
        }
        var backend = Backends.Require(serviceId);
        if (backend.Labels.TryGetValue(ConsulLabels.Check, out var other) && other != id)
            throw Bad($"ID: {serviceId} has check {other} from an earlier release; register the instance again to give it several checks");
        var service = Backends.ToRegistration(backend);
        var first = Checks.Read(body, service, id, $"Service '{service.Name}' check");
        await ChangeAsync(edit => edit.Register(service, [first], replaceChecks: false));
    }

    public Task DeregisterCheckAsync(string id) => FindCheck(id) is var (_, check)
        ? ChangeAsync(edit => edit.RemoveCheck(check.Id))
        : Backends.RemoveCheckAsync(Backends.RequireCheck(id));

    public async Task UpdateCheckAsync(string id)
    {
        var body = await BodyAsync(call.Context);
        await ReportAsync(id, CheckRequest.Status(Text(body, "Status")), Text(body, "Output"));
    }

    public async Task ReportAsync(string id, string status, string? output)
    {
        if (FindCheck(id) is not var (serviceId, check))
        {
            await Backends.ReportAsync(Backends.RequireCheck(id), status, output);
            return;
        }
        if (check.Type != CheckDefinition.Ttl)
            throw new ConsulException(StatusCodes.Status409Conflict,
                $"CheckID \"{id}\" does not have associated TTL: it is a {check.Type} check, whose status cannot be set");
        call.Runtime.Store.Report(serviceId, check.Id, status, output ?? "");
        if ((status, output ?? "") != (check.Status, check.Output))
            await call.Runtime.Sync.FlushAsync(Cancel);
    }

    /// <summary>A container's only check also goes by the IDs that it would have had by default.</summary>
    private (string ServiceId, RegisteredCheck Check)? FindCheck(string id)
    {
        if (Local.OwnerOf(id) is { } owner)
            return (owner.Service.ServiceId, owner.Find(id)!.State);
        foreach (var (serviceId, one) in Local.All.Where(one => id == $"service:{one.Key}" || id == $"service:{one.Key}:1"))
        {
            if (one.Service.EndpointId is not null && one.Checks.Where(check => check.Definition is not null).ToList() is [var only])
                return (serviceId, only.State);
        }
        return null;
    }

    private Task ChangeAsync(Action<RegistrationEdit> change)
    {
        call.Runtime.Store.Change(all =>
        {
            var edit = new RegistrationEdit(all, Agent.Cluster.NodeId, call.IsTrusted);
            change(edit);
            return edit.All;
        });
        return call.Runtime.Sync.FlushAsync(Cancel);
    }

    private void RequireNewManagers()
    {
        if (CatalogSync.OlderManager(Current) is { } older)
            throw new ConsulException(StatusCodes.Status500InternalServerError, $"manager {older.Name} runs an earlier release, which " +
                "lists only containers of an existing service; upgrade the managers first");
    }

    /// <summary>Only a manager may create a service. Without one, the container is in the catalog but behind no VIP.</summary>
    private async Task CreateServiceAsync(Registration instance, Endpoint container, List<LocalCheck> checks)
    {
        if (Current.Nodes.GetValueOrDefault(instance.NodeId)?.Role != NodeRole.Manager || Agent.Cluster.Stale
            || RegisteredContainers.Namesake(Current, instance, container) is not null)
            return;
        try
        {
            var (_, revision) = await Agent.Registry.CreateServiceAsync(new ServiceCreateRequest
            {
                Name = instance.Name,
                Network = container.NetworkId,
                Ports = instance.Port == 0 ? null : [Names.Text(instance.Port)],
                Health = checks is [var only] ? only.Definition!.BackendCheck : null,
                Labels = new() { [ConsulLabels.Created] = ConsulLabels.RolesOf(instance.Tags) },
            }, Cancel);
            await Agent.Cluster.WaitForAsync(revision, Cancel);
        }
        catch (RegistryException e) when (e.Error.Field == "name" || e.Status >= StatusCodes.Status500InternalServerError)
        {
            // The name is not valid for a service, another request has created it meanwhile, or the managers have no quorum.
        }
    }
}
