using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Discovery;

/// <summary>What was found at an address.</summary>
/// <param name="View">Null: no node that trusts this one answered.</param>
/// <param name="OtherAuthoritySince">A working manager is there, but cannot use this node's certificate: the start of its CA.</param>
internal sealed record ProbedNode(Uri Address, ManagersView? View, DateTime? OtherAuthoritySince = null)
{
    /// <summary>The id of the node that is there, if one of the two does not accept the other's certificate.</summary>
    public string? ShownId { get; init; }

    /// <summary>The same, if it is this node that cannot accept it.</summary>
    public string? UntrustedId { get; init; }

    /// <summary>That certificate is a manager's, is from an unknown CA, and was issued after this node's.</summary>
    public bool IsFromNewerAuthority { get; init; }

    /// <summary>That certificate is from a trusted CA, and has only expired.</summary>
    public bool HasExpired { get; init; }

    /// <summary>A manager with a valid certificate is there, and only this node's own has expired.</summary>
    public bool IsRenewedManager { get; init; }

    public static IEnumerable<ManagersView> ViewsOf(IEnumerable<ProbedNode> nodes) =>
        nodes.Select(node => node.View).OfType<ManagersView>();
}

/// <summary>Asks another node what it knows about the managers.</summary>
internal sealed class NodeProbe(IdentityHolder identity, INodeTransport transport, TimeProvider time) : IDisposable
{
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(2);
    private readonly HttpClient _nodes = Client(transport.ToMembers());
    private readonly HttpClient _managers = Client(transport.ToManagers());
    private readonly HttpClient _unverified = Client(transport.ToAnyone());

    /// <summary>This node's certificate has expired, or is from a CA that is no longer trusted.</summary>
    private bool IsOwnInvalid => identity.Current is var own && (own.Issuer.Length == 0 || HasExpired(own.Certificate));

    public async Task<ProbedNode> AskAsync(Uri address, CancellationToken cancel)
    {
        try
        {
            try
            {
                // No node accepts an expired certificate, and a busy one may not refuse it before the timeout.
                if (IsOwnInvalid)
                    return await InspectAsync(address, cancel);
                // Managers act on what is said about a store, so that counts only from a manager's certificate.
                var view = await ViewAsync(_nodes, address, cancel);
                return new(address, view is { Serving: true } or { HasData: true } ? await ViewAsync(_managers, address, cancel) : view);
            }
            catch (HttpRequestException e) when (e is { StatusCode: null, HttpRequestError: not HttpRequestError.ConnectionError })
            {
                return await InspectAsync(address, cancel);
            }
        }
        catch (Exception e) when (IsNoAnswer(e, cancel))
        {
            return new(address, null);
        }
    }

    /// <summary>Whether a working manager of a cluster is at an address. Needs no certificate, and is not authenticated.</summary>
    public static async Task<bool> IsManagerOfAsync(string clusterId, Uri address, CancellationToken cancel)
    {
        var handler = ClusterTls.CreateUnverifiedHandler();
        using var http = Client(handler);
        // Asked only once, and a busy manager must not be taken for a lost one.
        handler.ConnectTimeout = TimeSpan.FromSeconds(10);
        using var timeout = cancel.WithTimeout(handler.ConnectTimeout);
        return await AuthoritiesAsync(http, address, timeout.Token, cancel) is [var first, ..] && TrustBundle.IsOfCluster(first, clusterId);
    }

    public void Dispose()
    {
        _nodes.Dispose();
        _managers.Dispose();
        _unverified.Dispose();
    }

    private static bool IsNoAnswer(Exception e, CancellationToken cancel) =>
        e is HttpRequestException or IOException or JsonException or CryptographicException
        || (e is OperationCanceledException && !cancel.IsCancellationRequested);

    private static async Task<IReadOnlyList<X509Certificate2>?> AuthoritiesAsync(HttpClient http, Uri address, CancellationToken timeout,
        CancellationToken cancel)
    {
        try
        {
            return TrustBundle.Parse(await http.GetStringAsync(new Uri(address, ClusterApi.Authority.Target), timeout));
        }
        catch (Exception e) when (IsNoAnswer(e, cancel))
        {
            return null;
        }
    }

    private static HttpClient Client(HttpMessageHandler handler) =>
        new(handler) { Timeout = Timeout.InfiniteTimeSpan, MaxResponseContentBufferSize = 1 << 16 };

    private bool HasExpired(X509Certificate2 certificate) => certificate.NotAfter < time.GetUtcNow();

    private async Task<ManagersView?> ViewAsync(HttpClient http, Uri address, CancellationToken cancel)
    {
        using var timeout = cancel.WithTimeout(RequestTimeout, time);
        var json = await http.GetByteArrayAsync(new Uri(address, NodeToNodeApi.ManagersView.Target), timeout.Token);
        return JsonSerializer.Deserialize(json, ManagersJson.Default.ManagersView) is { Position: not null } view ? view : null;
    }

    /// <summary>What the certificate of a node says, when one of the two does not accept the other's.</summary>
    private async Task<ProbedNode> InspectAsync(Uri address, CancellationToken cancel)
    {
        using var shown = await transport.CertificateAtAsync(address, cancel);
        if (shown is null)
            return new(address, null);
        var trusted = identity.Current.Authorities;
        var isIssued = TrustBundle.Issuer(shown, trusted, allowExpired: true) is not null;
        var (isValid, subject) = (isIssued && !HasExpired(shown), CertificateSubject.Of(shown));
        return new(address, null, await OtherAuthorityAsync(address, cancel))
        {
            ShownId = subject?.NodeId,
            UntrustedId = isValid ? null : subject?.NodeId,
            IsFromNewerAuthority = !isIssued && subject?.Role == NodeRole.Manager
                && shown.NotBefore > identity.Current.Certificate.NotBefore,
            HasExpired = isIssued,
            IsRenewedManager = isValid && IsOwnInvalid && ClusterTls.MemberOf(shown, trusted) is { Role: NodeRole.Manager },
        };
    }

    /// <summary>The answer is not authenticated, and only chooses the advice in <c>status</c>.</summary>
    private async Task<DateTime?> OtherAuthorityAsync(Uri address, CancellationToken cancel)
    {
        using var timeout = cancel.WithTimeout(RequestTimeout, time);
        if (await AuthoritiesAsync(_unverified, address, timeout.Token, cancel) is not [_, ..] theirs)
            return null;
        var own = identity.Current;
        var isMutual = !HasExpired(own.Certificate) && TrustBundle.Issuer(own.Certificate, theirs) is not null
            && own.Authorities.Contains(theirs[0]);
        return !isMutual && TrustBundle.IsOfCluster(theirs[0], own.Membership.ClusterId) ? theirs[0].NotBefore : null;
    }
}
