using System.Globalization;
using System.Net;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Hosting;

/// <summary>
/// Decides whether a member already is what <c>init --if-needed</c> or <c>join --if-needed</c> asks for. It changes nothing, and needs
/// neither a reachable manager nor a token that is still valid.
/// </summary>
internal sealed class ExistingMembership(Member member, TimeProvider time)
{
    private static readonly TimeSpan ManagerTimeout = TimeSpan.FromSeconds(5);

    private Membership Self => member.Identity.Membership;

    private NodeRole Role => member.Services.Current.Nodes.GetValueOrDefault(Self.NodeId)?.Role ?? Self.Role;

    /// <exception cref="RegistryException">409: the node differs from the request.</exception>
    public async Task CheckAsync(InitRequest request, CancellationToken cancel)
    {
        Self.RefuseOther(request.NodeName, request.Address, request.AdvertiseAddress);
        RefuseOther("dc", request.Dc, Self.Dc);
        RefuseOther("domain", request.ClusterDomain, Self.ClusterDomain);
        if (request.ApiPort != HostPort.DefaultPort)
            RefuseOther("port", request.ApiPort.ToString(CultureInfo.InvariantCulture),
                Self.ApiPort.ToString(CultureInfo.InvariantCulture));
        if (Role != NodeRole.Manager)
            throw NotManager("node", Self.NodeName, "init makes a manager");
        if (!await IsAdmittedAsync(cancel))
            throw Refuse.Conflict("already-member", "node", Self.NodeName, $"this node was removed from cluster {Self.ClusterId}",
                "run 'overlaynet leave --force' first");
    }

    /// <returns>False: the node must try to join again, which either repairs its membership or is refused with the reason.</returns>
    /// <exception cref="RegistryException">409: the node differs from the request.</exception>
    public async Task<bool> SatisfiesAsync(JoinClusterRequest request, JoinTarget target, CancellationToken cancel)
    {
        var token = target.ReadToken() is { } text ? JoinClient.ParseToken(text) : null;
        var hosts = target.Hosts.Select(JoinClient.ParseHost).ToList();
        Self.RefuseOther(request.NodeName, request.Address, request.AdvertiseAddress);
        if (request.Witness && !member.Local.IsWitness)
            throw Refuse.Conflict("already-member", "witness", null, "this host is already a member of a cluster, and is not a witness",
                "leave --witness out, or run 'overlaynet leave' first");
        if (member.Identity.Certificate.NotAfter < time.GetUtcNow()
            || !await IsSameClusterAsync(token, hosts, cancel) || !await IsAdmittedAsync(cancel))
            return false;
        // A manager with a worker token is fine: nodes are promoted after they have joined.
        return token is null || Role == NodeRole.Manager || await CheckWorkerTokenAsync(token, cancel);
    }

    private async Task<bool> IsSameClusterAsync(JoinToken? token, List<HostPort> hosts, CancellationToken cancel)
    {
        var authorities = member.Identity.Authorities;
        if (token is not null && authorities.Select(TrustBundle.Fingerprint).Contains(Convert.ToHexString(token.Fingerprint)))
            return true;
        // The token may be from before a CA rotation, so the host's certificate decides.
        foreach (var host in hosts)
        {
            using var certificate = await ClusterTls.CertificateAtAsync(host.ToUri(), cancel);
            if (certificate is not null)
                return ClusterTls.MemberOf(certificate, authorities) is not null;
        }
        return token is null;
    }

    /// <summary>False only if the managers have said that the node is not a member.</summary>
    /// <exception cref="RegistryException">409: the state directory is a copy of another node's, as in a cloned image.</exception>
    private async Task<bool> IsAdmittedAsync(CancellationToken cancel)
    {
        try
        {
            await member.Agent.Registry.Session!.AdmitAsync(cancel);
            return !member.Agent.Heartbeat.IsNodeRemoved;
        }
        catch (RegistryException e) when (e.Status is StatusCodes.Status410Gone or StatusCodes.Status503ServiceUnavailable)
        {
            return e.Status != StatusCodes.Status410Gone;
        }
    }

    /// <summary>Only a manager can tell a token's role. If none does, the token passes.</summary>
    /// <returns>False: the node was removed since its last heartbeat.</returns>
    private async Task<bool> CheckWorkerTokenAsync(JoinToken token, CancellationToken cancel)
    {
        using var timeout = new CancellationTokenSource(ManagerTimeout, time);
        using var limited = CancellationTokenSource.CreateLinkedTokenSource(cancel, timeout.Token);
        byte[] body;
        try
        {
            using var response = await member.Agent.Registry.ForwardAsync(
                () => TokensApi.Role.ToRequest(new TokenRoleRequest(token.ToString())), limited.Token);
            if (!response.IsSuccessStatusCode)
                return response.StatusCode != HttpStatusCode.Gone;
            body = await response.Content.ReadAsByteArrayAsync(limited.Token);
        }
        catch (Exception e) when (e is RegistryException or HttpRequestException or OperationCanceledException
            && !cancel.IsCancellationRequested)
        {
            return e is not RegistryException { Status: StatusCodes.Status410Gone };
        }
        return JsonSerializer.Deserialize(body, OverlayNetJson.Default.TokenRoleResponse)?.Role == NodeRole.Manager
            ? throw NotManager("token", null, "this is a manager token")
            : true;
    }

    private RegistryException NotManager(string field, string? value, string conflict) => Refuse.Conflict("already-member", field, value,
        $"{conflict}, but this host is already a worker of cluster {Self.ClusterId}",
        $"run 'overlaynet node promote {Self.NodeName}' on a manager, or use 'overlaynet join --if-needed' with a worker token");

    private static void RefuseOther(string flag, string? requested, string actual)
    {
        if ((requested ?? actual) != actual)
            throw Refuse.Conflict("already-member", flag, requested, $"this host is already a member of a cluster, with {flag} '{actual}'",
                $"leave --{flag} out, or run 'overlaynet leave' first");
    }
}
