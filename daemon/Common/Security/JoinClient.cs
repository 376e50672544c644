using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Security;

/// <summary>What a node says of itself when it joins.</summary>
public sealed record JoinDetails
{
    public required string NodeName { get; init; }

    /// <summary>Null: the address this machine reaches the manager from.</summary>
    public IPAddress? Address { get; init; }
    public IPAddress? AdvertiseAddress { get; init; }
    public int ApiPort { get; init; } = HostPort.DefaultPort;
    public int UnderlayMtu { get; init; } = 1500;
    public string? Dc { get; init; }
    public bool Witness { get; init; }

    /// <summary>The identity of a member that joins again; null for a new node.</summary>
    public NodeIdentity? Previous { get; init; }

    /// <summary>Given the node's name and address, returns the version of this host's etcd, or throws if it cannot run one.</summary>
    public Func<string, IPAddress, CancellationToken, Task<string?>> RequireEtcd { get; init; } =
        (_, _, _) => Task.FromResult<string?>(null);
}

/// <summary>The joining node's side of a join.</summary>
public static class JoinClient
{
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(15), EtcdChecksTimeout = TimeSpan.FromSeconds(50),
        HandshakeTimeout = TimeSpan.FromSeconds(5), Pause = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// Fetches the CA's certificate, compares it with the token's fingerprint, and only then sends the token, over TLS that
    /// this CA vouches for. The key is made here and stays here.
    /// </summary>
    /// <param name="host">A manager, as <see cref="HostPort"/> reads it.</param>
    /// <exception cref="RegistryException">Refused, by the manager or by this node; the error says which field and what to do.</exception>
    public static async Task<NodeIdentity> JoinAsync(
        string stateDirectory, string token, string host, JoinDetails details, CancellationToken cancel = default)
    {
        var (parsed, manager) = (ParseToken(token), ParseHost(host));
        Names.Label("nodeName", details.NodeName);
        using var timeout = cancel.WithTimeout(RequestTimeout);
        try
        {
            using var authority = await ShakeAsync(
                () => FetchAuthorityAsync(manager, parsed, details, timeout.Token), timeout.Token);
            using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            details = details with { Address = details.Address ?? await AddressTowardsAsync(manager, timeout.Token) };
            var (address, local) = NodeAddresses.Of(details.Address, details.AdvertiseAddress);
            var request = new JoinRequest
            {
                Token = token,
                NodeName = details.NodeName,
                Address = address,
                ApiPort = details.ApiPort,
                UnderlayMtu = details.UnderlayMtu,
                Dc = details.Dc,
                Csr = NodeKeys.CreateRequest(key, details.NodeName),
                Witness = details.Witness,
            };
            if (details.Previous is not null)
                request = request with { Previous = Rejoin.Prove(details.Previous.Certificate, request.Csr) };
            var answer = await RequestAsync(manager, authority, request, details, timeout);
            Check(answer, key);
            if (details.Previous?.Membership is { } membership)
            {
                NodeIdentity.ReplaceAuthorities(stateDirectory, answer.Ca).Dispose();
                return NodeIdentity.Replace(stateDirectory, membership with { Managers = answer.Managers }, answer.Certificate, key);
            }
            return NodeIdentity.Save(
                stateDirectory,
                new Membership
                {
                    NodeId = answer.NodeId,
                    NodeName = details.NodeName,
                    ClusterId = answer.ClusterId,
                    ClusterDomain = answer.ClusterDomain,
                    Dc = answer.Dc,
                    Role = answer.Role,
                    Address = address,
                    LocalAddress = local,
                    ApiPort = details.ApiPort,
                    Managers = answer.Managers.Count > 0 ? answer.Managers : [manager.ToString()],
                },
                answer.Certificate, key, answer.Ca);
        }
        catch (Exception e) when (e is HttpRequestException or SocketException
            || (e is OperationCanceledException && !cancel.IsCancellationRequested))
        {
            throw new RegistryException(StatusCodes.Status503ServiceUnavailable, new ErrorBody
            {
                Code = "no-manager",
                Message = $"host '{manager}': no manager answers at this address: {(e.InnerException ?? e).Reason()}",
                Field = "host",
                Value = manager.ToString(),
                Remedy = $"check that a manager is running on that host and that TCP port {manager.Port} is reachable from this host; " +
                    "managers listen on port 7373 by default",
            });
        }
    }

    internal static JoinToken ParseToken(string token) => JoinToken.Parse(token)
        ?? throw Refuse.Invalid("token-invalid", "token", null, "the value is not a join token, or is incomplete",
            "copy the whole token that 'overlaynet token show worker' prints on a manager");

    internal static HostPort ParseHost(string host) => HostPort.Parse(host)
        ?? throw Refuse.Invalid("invalid-host", "host", host, "expected the form HOST, HOST:PORT or [IPv6]:PORT",
            "give the manager's address, such as 192.0.2.1 or 192.0.2.1:7373");

    /// <summary>Only the manager knows the token's role and whether the store is external, so etcd is checked when it asks.</summary>
    private static async Task<JoinResponse> RequestAsync(
        HostPort manager, X509Certificate2 authority, JoinRequest request, JoinDetails details, CancellationTokenSource timeout)
    {
        try
        {
            return await ShakeAsync(() => PostAsync(manager, authority, request, timeout.Token), timeout.Token);
        }
        catch (RegistryException e) when (e.Error.Code == "no-etcd" && !request.HasEtcd)
        {
            timeout.CancelAfter(EtcdChecksTimeout);
            var version = await details.RequireEtcd(request.NodeName, details.Address!, timeout.Token);
            return await RequestAsync(manager, authority, request with { HasEtcd = true, EtcdVersion = version }, details, timeout);
        }
    }

    /// <summary>A busy manager may take its time for a handshake, and there is no other to turn to.</summary>
    private static SocketsHttpHandler Patient(SocketsHttpHandler handler)
    {
        handler.ConnectTimeout = RequestTimeout;
        return handler;
    }

    /// <summary>
    /// Again when the manager hangs up in the middle of the handshake, so that nothing has been asked yet: seen of managers that had
    /// begun a moment ago on a busy machine. A certificate that is refused is refused at once.
    /// </summary>
    private static async Task<T> ShakeAsync<T>(Func<Task<T>> call, CancellationToken cancel)
    {
        var begun = Stopwatch.GetTimestamp();
        while (true)
        {
            try
            {
                return await call();
            }
            catch (HttpRequestException e)
                when (e is { HttpRequestError: HttpRequestError.SecureConnectionError, InnerException: IOException }
                    && Stopwatch.GetElapsedTime(begun) < HandshakeTimeout)
            {
                await Task.Delay(Pause, cancel);
            }
        }
    }

    private static async Task<X509Certificate2> FetchAuthorityAsync(
        HostPort manager, JoinToken token, JoinDetails details, CancellationToken cancel)
    {
        using var http = new HttpClient(Patient(ClusterTls.CreateUnverifiedHandler()));
        using var response = await http.GetAsync(new Uri(manager.ToUri(), ClusterApi.Authority.Target), cancel);
        if (response.StatusCode is HttpStatusCode.NotFound or HttpStatusCode.ServiceUnavailable)
            throw new HttpRequestException(response.StatusCode == HttpStatusCode.NotFound
                ? "the host is a worker, or does not run OverlayNet"
                : "the manager is starting, or has no quorum");
        var pem = await response.Content.ReadAsStringAsync(cancel);
        try
        {
            // Whoever is in between could add a CA of its own: only the one that the token names is trusted.
            if (TrustBundle.Parse(pem).FirstOrDefault(
                ca => CryptographicOperations.FixedTimeEquals(ca.GetCertHash(HashAlgorithmName.SHA256),
                    token.Fingerprint)) is { } authority)
                return CheckManager(manager, authority, response, details);
        }
        catch (CryptographicException)
        {
            // Not a certificate: refused below like a wrong one.
        }
        throw Refuse.Invalid("ca-mismatch", "host", manager.ToString(),
            "the host's CA does not match the join token: the host belongs to another cluster, or the connection was intercepted; " +
                "no secret was sent",
            "check the host, and fetch a fresh token with 'overlaynet token show worker' on a manager of the right cluster");
    }

    /// <summary>Refuses, before the token is sent, a manager that would not do what was asked for.</summary>
    private static X509Certificate2 CheckManager(
        HostPort manager, X509Certificate2 authority, HttpResponseMessage answer, JoinDetails details)
    {
        if (details.Previous?.Membership is { } member && !TrustBundle.IsOfCluster(authority, member.ClusterId))
            throw AlreadyMember(member);
        if (details.Previous is not null && !answer.Headers.Contains(Protocol.RejoinHeader))
            throw Refuse.Conflict("already-member", "host", manager.ToString(),
                "this node is already a member, and the manager runs an earlier release, which does not let a member join again",
                "upgrade the manager, or run 'overlaynet leave' first");
        if (details.Witness && !answer.Headers.Contains(Protocol.WitnessHeader))
            throw Refuse.Conflict("node-too-old", "host", manager.ToString(),
                "the manager runs an earlier release, which would add this host as an ordinary manager",
                "upgrade every node first, or leave --witness out");
        return authority;
    }

    internal static RegistryException AlreadyMember(Membership member) => Refuse.Conflict("already-member", "node", member.NodeName,
        $"this node is already a member of cluster {member.ClusterId}",
        "leave that cluster first: overlaynet leave; to repeat a command that made the node a member, add --if-needed");

    private static async Task<JoinResponse> PostAsync(
        HostPort manager, X509Certificate2 authority, JoinRequest request, CancellationToken cancel)
    {
        using var http = new HttpClient(Patient(ClusterTls.CreateHandler(authority)));
        using var content = JsonBody.Of(request, OverlayNetJson.Default.JoinRequest);
        using var response = await http.PostAsync(new Uri(manager.ToUri(), ClusterApi.Join.Target), content, cancel);
        var body = await response.Content.ReadAsByteArrayAsync(cancel);
        try
        {
            return response.IsSuccessStatusCode
                ? JsonSerializer.Deserialize(body, OverlayNetJson.Default.JoinResponse)!
                : throw new RegistryException(
                    (int)response.StatusCode, JsonSerializer.Deserialize(body, OverlayNetJson.Default.ErrorBody)!);
        }
        catch (JsonException)
        {
            throw new HttpRequestException($"the manager answered with HTTP status {(int)response.StatusCode} and no error message");
        }
    }

    private static void Check(JoinResponse answer, ECDsa key)
    {
        using var certificate = X509Certificate2.CreateFromPem(answer.Certificate);
        using var signed = certificate.GetECDsaPublicKey();
        if (ClusterTls.MemberOf(certificate, TrustBundle.Parse(answer.Ca)) is not { } subject
            || subject.NodeId != answer.NodeId || subject.Role != answer.Role
            || signed is null || !signed.ExportSubjectPublicKeyInfo().AsSpan().SequenceEqual(key.ExportSubjectPublicKeyInfo()))
            throw new HttpRequestException("the manager returned a certificate that was not issued for this node");
    }

    private static async Task<IPAddress> AddressTowardsAsync(HostPort manager, CancellationToken cancel)
    {
        var target = (await System.Net.Dns.GetHostAddressesAsync(manager.Host, cancel))[0];
        // Connecting a UDP socket sends nothing; it only asks the routing table.
        using var socket = new Socket(target.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
        await socket.ConnectAsync(target, manager.Port, cancel);
        return ((IPEndPoint)socket.LocalEndPoint!).Address;
    }
}
