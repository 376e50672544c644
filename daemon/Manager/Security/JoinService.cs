using System.Security.Cryptography;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.StateFiles;

namespace OverlayNet.Daemon.Security;

/// <summary>The manager's side of a join.</summary>
/// <param name="needsEtcd">Each manager runs a member of the store.</param>
/// <param name="checkStore">Throws a <see cref="RegistryException"/> if this manager's store cannot take another manager.</param>
public sealed partial class JoinService(
    ClusterRegistry registry, ClusterSecrets secrets, EventLog? events = null, ILogger? logger = null,
    Func<JoinRequest, CancellationToken, Task>? checkStore = null, bool needsEtcd = true)
{
    /// <summary>Silence after which a node of the same name and address may be joined again.</summary>
    private static readonly TimeSpan SilentBefore = TimeSpan.FromSeconds(5);
    private readonly ILogger _logger = logger ?? NullLogger.Instance;

    /// <summary>Makes whoever has a token a member: records the node and signs its key.</summary>
    /// <param name="from">Where the request came from, for the log.</param>
    /// <exception cref="RegistryException">403 for a wrong token, 400 and 409 for what else is wrong.</exception>
    public async Task<JoinResponse> JoinAsync(JoinRequest request, string from, CancellationToken cancel = default)
    {
        if (!Protocol.Understands(request.ProtocolVersion))
            throw ProtocolRefusal.Of(request.ProtocolVersion);
        var verdict = await secrets.JudgeAsync(request.Token, cancel);
        if (verdict.Role is not { } role)
            throw Refused(request, from, verdict.Problem);
        var previousId = await PreviousIdAsync(request, cancel);
        var member = registry.Current.Nodes.GetValueOrDefault(previousId ?? "") is { Unadmitted: false } known ? known : null;
        // A member only gets a new certificate, without which its data cannot be compared with the registry.
        if (member is null)
            AgentGeneration.CheckConfigurationChange(registry);
        if (member?.Role == NodeRole.Manager && role != NodeRole.Manager)
            throw Refuse.Invalid("token-invalid", "token", null, $"node '{member.Name}' is a manager, but this is a worker token",
                "use the token from 'overlaynet token show manager'");
        if (member is null && request.Witness)
            WitnessRules.CheckJoin(registry.Current, role, hasOwnStore: needsEtcd);
        if (member is null && role == NodeRole.Manager && needsEtcd)
            await CheckEtcdAsync(request, cancel);
        // A manager needs its certificate to open its own store, which may know of a promotion that this registry has lost.
        role = role == NodeRole.Manager && request.Previous is { } proof && Rejoin.RoleOf(proof) == role ? role : member?.Role ?? role;
        var node = member ?? new Node
        {
            Id = previousId ?? Rebuilt(request)?.Id ?? RandomNumberGenerator.GetHexString(12, lowercase: true),
            Name = request.NodeName,
            Dc = request.Dc ?? registry.Dc,
            Role = role,
            Witness = request.Witness,
            Address = request.Address,
            ApiPort = request.ApiPort,
            UnderlayMtu = request.UnderlayMtu,
            ProtocolVersion = request.ProtocolVersion,
        };
        using var authority = await secrets.AuthorityAsync(cancel);
        string certificate;
        try
        {
            certificate = authority.Sign(
                request.Csr, new CertificateSubject(node.Id, role, registry.Current.ClusterId), Names.Label("nodeName", node.Name),
                node.Address);
        }
        catch (CryptographicException e)
        {
            throw Refuse.Invalid("invalid-csr", "csr", null, $"the certificate request cannot be signed: {e.Message}",
                "send a PKCS#10 request (PEM) for an ECDSA P-256 key");
        }
        if (verdict.OnceId is { } once && !await secrets.UseUpAsync(once, node.Name, cancel))
            throw Refused(request, from, "the single-use token was already used");
        try
        {
            // The restored registry has this host's earlier identity.
            if (previousId is not null && !registry.Nodes.WasRemoved(previousId) && Rebuilt(request) is { } earlier
                && !registry.Current.Nodes.ContainsKey(previousId) && (earlier.Role == role || role == NodeRole.Manager))
                await registry.Nodes.RemoveAsync(earlier.Id, force: true, $"token from {from}", cancel);
            if (previousId is null)
                await registry.Nodes.RegisterAsync(node, $"token from {from}", cancel);
            else
                await registry.Nodes.ReadmitAsync(node, $"token from {from}", cancel);
        }
        catch (RegistryException) when (verdict.OnceId is not null)
        {
            await secrets.GiveBackAsync(verdict.OnceId, CancellationToken.None);
            throw;
        }
        Log.Joined(_logger, node.Name, node.Id, role, from);
        var current = registry.Current;
        return new JoinResponse
        {
            NodeId = node.Id,
            ClusterId = current.ClusterId,
            ClusterDomain = current.ClusterDomain,
            Dc = node.Dc,
            Role = role,
            Certificate = certificate,
            Ca = await secrets.TrustPemAsync(cancel),
            Managers = [.. current.Managers.Select(n => HostPort.Format(n.Address, n.ApiPort))],
        };
    }

    private async Task CheckEtcdAsync(JoinRequest request, CancellationToken cancel)
    {
        if (!request.HasEtcd)
            throw Refuse.Conflict("no-etcd", "token", "manager",
                "every manager runs an etcd member, and the joining host has not confirmed that it can",
                "install etcd 3.4 or later on the joining host");
        try
        {
            await (checkStore?.Invoke(request, cancel) ?? Task.CompletedTask);
        }
        catch (RegistryException e)
        {
            throw new RegistryException(e.Status, e.Error with
            {
                Code = "one-manager",
                Remedy = $"{e.Error.Remedy}; or join as a worker with the token from 'overlaynet token show worker'",
            });
        }
    }

    /// <returns>The id of a member that joins again; null for a new node.</returns>
    private async Task<string?> PreviousIdAsync(JoinRequest request, CancellationToken cancel)
    {
        if (request.Previous is not { } proof)
            return null;
        var (id, isTrusted) = Rejoin.Verify(proof, request.Csr, registry.Current.ClusterId, await secrets.TrustPemAsync(cancel));
        // After a rollback across a CA rotation the certificate proves nothing, and the token gives no more than to a rebuilt host.
        var node = registry.Current.Nodes.GetValueOrDefault(id);
        if ((!isTrusted || node is null) && Rebuilt(request) is null
            && registry.Current.Nodes.Values.Any(one => one.Name == request.NodeName))
            await Task.Delay(SilentBefore, registry.Time, cancel);
        if (!isTrusted && node is not null && Rebuilt(request)?.Id != id)
            throw Refuse.Conflict("name-taken", "node", node.Name,
                "this host's certificate is from a CA that the manager does not have, and the node is active " +
                "or has another name or address",
                "run 'overlaynet leave --force' and join as a new node");
        return id;
    }

    /// <summary>A member of this name and address that has not been heard of for a while: its machine was rebuilt, and it is the same node
    /// again.</summary>
    private Node? Rebuilt(JoinRequest request) => registry.Current.Named(Kinds.Node, request.NodeName).FirstOrDefault(node =>
        node.Address.Equals(request.Address)
            && (node.State != NodeState.Ready || registry.Heartbeats.Silence(node.Id) >= SilentBefore));

    private RegistryException Refused(JoinRequest request, string from, string why)
    {
        Log.TokenRefused(_logger, from, request.NodeName, why);
        events?.Append(Kinds.Node, "join-refused", request.NodeName, $"refused a join request with an invalid token from {from}: {why}");
        return new RegistryException(StatusCodes.Status403Forbidden, new ErrorBody
        {
            Code = "token-invalid",
            Message = $"token: this cluster does not accept the join token: {why}",
            Field = "token",
            Remedy = "on a manager, get the current token with 'overlaynet token show worker', " +
                "or create a new token with 'overlaynet token create worker'",
        });
    }

    private static partial class Log
    {
        [LoggerMessage(Level = LogLevel.Warning, Message = "Join refused: invalid token from {From} (node name {Node}): {Why}")]
        public static partial void TokenRefused(ILogger logger, string from, string node, string why);

        [LoggerMessage(Level = LogLevel.Information, Message = "Node {Node} ({NodeId}) joined as {Role} from {From}")]
        public static partial void Joined(ILogger logger, string node, string nodeId, NodeRole role, string from);
    }
}
