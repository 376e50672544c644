using System.Globalization;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Http;

/// <summary>Keeps a manager whose registry is outdated from misleading the agents of other nodes.</summary>
internal static class AgentGeneration
{
    private const int MaxDigest = 64;

    public static void Announce(HttpContext context, ApiServices services)
    {
        if (services.Registry is { } registry)
            context.Response.Headers[Protocol.GenerationHeader] = Names.Text(registry.Current.Incarnation);
    }

    /// <exception cref="RegistryException">503: the caller has a newer generation. The watch makes its own, finer check.</exception>
    public static void Check(ApiRoute route, ApiCall call)
    {
        if (route.Path != ClusterApi.Watch.Path && Of(call.Context) > call.Services.Registry?.Current.Incarnation)
            throw Refuse.Outdated();
    }

    /// <exception cref="RegistryException">503: the request would change a registry that may yet give way to another.</exception>
    public static void CheckChange(ApiRoute route, ApiCall call)
    {
        if (route.Method == "GET" || route.IsAllowedWhileDiverged || call.Services.Registry is not { } registry)
            return;
        if (route.Access is Access.Manage or Access.Anyone)
            CheckConfigurationChange(registry);
        // A node with another history keeps the changes of its containers in its journal.
        else if (call.Caller.NodeId is { } caller && registry.HasDiverged(caller))
            throw Refuse.WhileDiverged();
    }

    /// <exception cref="RegistryException">503: the registry may yet give way to another.</exception>
    public static void CheckConfigurationChange(IServedRegistry registry)
    {
        if (registry.IsRolledBack)
            throw Refuse.Outdated();
        if (registry.HasDiverged())
            throw Refuse.WhileDiverged();
        if (registry.IsBeingReplaced)
            throw Refuse.Unavailable("a restore, 'recover' or 'converge' is running on this manager, and would discard the change",
                "retry when it has ended");
    }

    /// <summary>Takes note of a caller that lost its membership without being removed.</summary>
    /// <returns>The refusal to send, which tells such a caller how it gets back in.</returns>
    public static RegistryException HandleUnknownNode(HttpContext context, ApiServices services, RegistryException refusal)
    {
        var error = Explain(context, services, refusal);
        if (refusal.Status != StatusCodes.Status410Gone || error.Code != ErrorCodes.NodeUnadmitted)
            return refusal;
        if (LostNode.Of(context, services.Registry!.Dc) is { } lost)
            services.NoticeLostNode?.Invoke(lost);
        // Joining a registry that may yet give way to a newer one would repair nothing.
        return services.Registry.IsRolledBack ? Refuse.Outdated()
            : services.Registry.HasDiverged() ? Refuse.WhileDiverged()
            : new RegistryException(refusal.Status, error);
    }

    private static ErrorBody Explain(HttpContext context, ApiServices services, RegistryException refusal)
    {
        if (refusal.Status != StatusCodes.Status410Gone || Of(context) is null or 0
            || context.Connection is not { ClientCertificate: { } certificate, LocalIpAddress: { } address }
            || CertificateSubject.Of(certificate) is not { } caller || caller.NodeId != refusal.Error.Value
            || services.Registry?.WasNodeRemoved(caller.NodeId) != false)
            return refusal.Error;
        return refusal.Error with
        {
            Code = ErrorCodes.NodeUnadmitted,
            Message = "this node is not a member in the managers' cluster state, which may have been restored or rolled back",
            Remedy = Rejoin.Remedy(caller.Role, HostPort.Format(address, context.Connection.LocalPort)),
        };
    }

    /// <summary>What a watching agent says about its copy of the registry; null for other requests.</summary>
    public static RegistryCopy? CopyOf(HttpRequest request)
    {
        if (!long.TryParse(request.Query["incarnation"], CultureInfo.InvariantCulture, out var incarnation))
            return null;
        string? Header(string name) => request.Headers[name] is [{ Length: > 0 and <= MaxDigest } value] ? value : null;
        // An agent that asks for a whole copy has its revision only in the header.
        var hasRevision = long.TryParse(Header(Protocol.RevisionHeader) ?? request.Query["from"], CultureInfo.InvariantCulture,
            out var revision);
        var history = hasRevision && revision >= 0 ? Header(Protocol.HistoryHeader) : null;
        return new(new(incarnation, revision, history), Header(Protocol.ConfigurationHeader))
        {
            Managers = request.Headers[Protocol.ManagersHeader].ToString().Split(' ', StringSplitOptions.RemoveEmptyEntries),
        };
    }

    private static long? Of(HttpContext context) =>
        long.TryParse(context.Request.Headers[Protocol.GenerationHeader], CultureInfo.InvariantCulture, out var number) ? number : null;
}
