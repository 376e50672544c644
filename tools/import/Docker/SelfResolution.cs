namespace OverlayNet.Tools.Import.Docker;

/// <summary>
/// The entries in /etc/hosts that let a container reach itself by its service's names, as it does in Compose. DNS answers with the service
/// VIP, which a server cannot bind to, and which has no backend until the container's health check has passed.
/// </summary>
/// <param name="HostName">Docker maps it to the container's own address. Null: the container keeps its host name.</param>
/// <param name="ExtraHosts">As Compose's <c>extra_hosts</c> takes them.</param>
internal sealed record SelfResolution(string? HostName, IReadOnlyList<string> ExtraHosts)
{
    // The container's address is not known yet. A connection to this one stays in the container, and a server that binds to it is
    // reachable from outside, which it would not be on 127.0.0.1.
    private const string AnyAddress = "0.0.0.0";
    private const int MaxHostName = 63;

    /// <param name="ownNames">The service's name and aliases.</param>
    public static SelfResolution Plan(SourceService service, IEnumerable<string> ownNames, Imported into)
    {
        var used = ownNames.Intersect(service.HostUse.Names, StringComparer.OrdinalIgnoreCase).ToList();
        // Several names get the same address, because the server may bind to one while its health check connects to another.
        var plan = used is [{ Length: <= MaxHostName } only] && service.HostUse.CanSetHostName
            ? new SelfResolution(only, [])
            : new SelfResolution(null, [.. used.Select(name => $"{name}:{AnyAddress}")]);
        var setting = plan.HostName is null ? $"extra_hosts: [{string.Join(", ", plan.ExtraHosts)}]" : $"hostname: {plan.HostName}";
        if (used.Count > 0)
            into.Note(service.Place, $"service '{service.Name}' uses its own name as a host ({string.Join(", ", used)})",
                $"the file that --override writes sets '{setting}', so that each container reaches itself and not the service VIP; " +
                    "in 'docker compose run', use SERVICE.NETWORK");
        return plan;
    }
}
