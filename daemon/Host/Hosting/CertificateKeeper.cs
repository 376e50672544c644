using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Routes;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Managers;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;
using OverlayNet.Daemon.Sync;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;

namespace OverlayNet.Daemon.Hosting;

/// <summary>Trusts the CAs that the managers announce, and renews this node's certificate in time from the CA that signs.</summary>
/// <param name="gate">Held by whatever replaces the identity.</param>
/// <param name="manager">Gives null on a worker.</param>
internal sealed partial class CertificateKeeper(
    string state, IdentityHolder holder, SemaphoreSlim gate, NodeContext local, RegistryClient registry, Func<ManagerPart?> manager,
    ILogger logger)
{
    private static readonly TimeSpan Retry = TimeSpan.FromSeconds(1), RebuildTime = TimeSpan.FromMinutes(2);

    private HeartbeatResponse? _answer;
    private readonly ChangeSignal _trustChanged = new();

    // The CAs that a join replaced. This manager's own, rolled-back store keeps announcing them until it is rebuilt.
    private (string? Trust, long At) _replaced;

    /// <summary>To the last heartbeat; null: none since the start, or since the node joined again.</summary>
    public HeartbeatResponse? LastAnswer => Volatile.Read(ref _answer);

    /// <summary>Why this manager's last attempt to sign its own certificate failed; null: it did not, or none is needed.</summary>
    public Exception? SigningFailure { get; private set; }

    private NodeIdentity Identity => holder.Current;

    public void Heard(HeartbeatResponse answer)
    {
        var before = Interlocked.Exchange(ref _answer, answer);
        if (before?.Trust != answer.Trust || before?.Issuer != answer.Issuer)
            _trustChanged.Set();
    }

    /// <summary>Takes the identity that joining again gave. The caller holds the gate.</summary>
    public void Rejoined(NodeIdentity identity)
    {
        var trust = Identity.TrustHash;
        holder.Replace(identity);
        (_answer, SigningFailure) = (null, null);
        if (manager() is not null && trust != identity.TrustHash)
            _replaced = (trust, local.Time.GetTimestamp());
    }

    /// <param name="isConnected">Whether the node follows a manager that has a majority.</param>
    public Loop Watch(Func<bool> isConnected) =>
        new("identity", stop => CheckAsync(isConnected, stop)) { WakeOn = () => [_trustChanged.Next] };

    private async Task<TimeSpan> CheckAsync(Func<bool> isConnected, CancellationToken stop)
    {
        await gate.WaitAsync(stop);
        try
        {
            await UpdateAsync(isConnected, stop);
            return TimeSpan.FromSeconds(Math.Clamp(CertificateAuthority.LifeOf(Identity.Certificate).TotalSeconds / 30, 0.5, 60));
        }
        catch (Exception e) when (e is RegistryException or IOException or HttpRequestException or CryptographicException
            or InvalidDataException || (e is OperationCanceledException && !stop.IsCancellationRequested))
        {
            Log.Failed(logger, e.Reason());
            return Retry;
        }
        finally
        {
            gate.Release();
        }
    }

    /// <summary>Whether a certificate has the node's present name and address, which programs other than ours compare.</summary>
    private static bool IsNamed(NodeIdentity identity) =>
        identity.Certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().FirstOrDefault() is not { } names
        || (names.EnumerateDnsNames().Contains(identity.Membership.NodeName, StringComparer.OrdinalIgnoreCase)
            && names.EnumerateIPAddresses().Contains(identity.Membership.Address));

    private async Task UpdateAsync(Func<bool> isConnected, CancellationToken stop)
    {
        var (answer, now) = (LastAnswer, local.Time.GetUtcNow());
        if (answer?.Trust == _replaced.Trust && local.Time.GetElapsedTime(_replaced.At) < RebuildTime)
            answer = null;
        var hasExpired = Identity.Certificate.NotAfter < now;
        if (answer?.Trust is { } trust && trust != Identity.TrustHash && !hasExpired && !await TryTrustAsync(trust, stop))
            return;
        // Signed while a clock was ahead. Daemons accept such a certificate, but etcd does not.
        var isPremature = manager() is not null && Identity.Certificate.NotBefore > now && Identity.Authorities[0].NotBefore < now;
        if (Identity.Issuer.Length == 0 || hasExpired || isPremature)
        {
            // No manager takes this certificate any more. A worker has to join again, which status says.
            if (manager() is { } own)
            {
                await RenewFromStoreAsync(own, stop);
                return;
            }
            if (!isConnected())
                return;
        }
        // Of a new CA only once all trust it, which is when the managers say that it signs.
        var hasOldIssuer = answer?.Issuer is { } issuer && answer.Trust == Identity.TrustHash && issuer != Identity.Issuer;
        // It has joined again with the token for another role, and the registry has kept the old one.
        var hasOtherRole = Identity.CertifiedRole != Identity.Membership.Role && isConnected();
        if (hasOldIssuer || hasOtherRole || CertificateAuthority.IsDueForRenewal(Identity.Certificate, now) || !IsNamed(Identity))
            await RenewAsync(stop);
    }

    private async Task<bool> TryTrustAsync(string hash, CancellationToken stop)
    {
        using var response = await registry.ForwardAsync(() => ClusterApi.Authority.ToRequest(), stop);
        var pem = await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync(stop);
        if (TrustBundle.Hash(TrustBundle.Parse(pem)) != hash)
            return false;
        holder.Replace(NodeIdentity.ReplaceAuthorities(state, pem));
        Log.Trusts(logger, Identity.Authorities.Count);
        return true;
    }

    private async Task RenewAsync(CancellationToken stop)
    {
        var membership = Identity.Membership;
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var answer = await registry.CertificateAsync(membership.NodeId, NodeKeys.CreateRequest(key, membership.NodeName), stop);
        // Another role comes with its own certificate.
        if (answer.Role == membership.Role)
            Use(answer.Certificate, key);
    }

    private async Task RenewFromStoreAsync(ManagerPart own, CancellationToken stop)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        try
        {
            var (certificate, authorities) = await own.Recovery.SignOwnAsync(
                NodeKeys.CreateRequest(key, Identity.Membership.NodeName), stop);
            NodeIdentity.ReplaceAuthorities(state, authorities).Dispose();
            Use(certificate, key);
            SigningFailure = null;
        }
        catch (Exception e) when (e is RegistryException or InvalidDataException or IOException)
        {
            SigningFailure = e;
            throw;
        }
    }

    private void Use(string certificate, ECDsa key)
    {
        holder.Replace(NodeIdentity.Replace(state, Identity.Membership, certificate, key));
        var end = Identity.Certificate.NotAfter.ToUniversalTime();
        Log.Renewed(logger, end);
        local.Events.Append("node", "certificate-renewed", Identity.Membership.NodeName, $"node certificate valid until {end:u}");
    }

    private static partial class Log
    {
        [LoggerMessage(3, LogLevel.Information, "certificate renewed, valid until {Until:u}")]
        public static partial void Renewed(ILogger logger, DateTime until);

        [LoggerMessage(4, LogLevel.Information, "the cluster's CA is being replaced: {Count} CAs are trusted now")]
        public static partial void Trusts(ILogger logger, int count);

        [LoggerMessage(5, LogLevel.Warning, "this node's certificate could not be renewed or updated: {Reason}")]
        public static partial void Failed(ILogger logger, string reason);
    }
}
