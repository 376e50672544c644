using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Registry.Store;
using OverlayNet.Daemon.Registry.Store.Etcd;
using OverlayNet.Daemon.Security;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Managers;

/// <summary>A registry in an etcd that somebody else runs and looks after: managers are its clients, and no more.</summary>
internal static class ExternalStore
{
    public static bool IsUsed(DaemonOptions options) => options.Store.Count > 0;

    public static void RefuseRestore(DaemonOptions options)
    {
        if (IsUsed(options))
            throw Refuse.Conflict("external-store", "registry", null,
                "the cluster state is in an external etcd, which OverlayNet does not restore",
                "restore that etcd with its own tools, put its address in the 'store' setting, then start the managers; " +
                    "without a snapshot of it, restore the backup on a host that is in no cluster and has no 'store' setting");
    }

    /// <exception cref="RegistryStoreException">A certificate or key cannot be read.</exception>
    public static EtcdClientOptions ClientOptions(DaemonOptions options, string clientId, ILogger logger, TimeProvider time) => new()
    {
        Members = [.. options.Store.Select(member => new UriBuilder(member) { Scheme = options.StoreCa is null ? "http" : "https" }.Uri)],
        ClientId = clientId,
        IsShared = true,
        Handler = () => Handler(options),
        Logger = logger,
        Time = time,
    };

    /// <summary>Makes the registry there. One without a node is what an <c>init</c> left that was broken off: it is gone on with.</summary>
    /// <exception cref="RegistryStoreException">There is one already, or etcd does not answer.</exception>
    public static async Task<EtcdStore> CreateAsync(DaemonOptions options, ILogger logger, TimeProvider time, CancellationToken cancel)
    {
        var client = ClientOptions(options, options.NodeName, logger, time);
        if (await EtcdStore.OpenAsync(client, cancel: cancel) is { } there)
        {
            if ((await there.RangeAsync(Kinds.Node.Key(""), limit: 1, cancel: cancel)).Items.Count == 0)
                return there;
            await there.DisposeAsync();
            throw new RegistryStoreException($"etcd at {client.Members[0].Authority} already holds the state of cluster " +
                $"{there.Identity.ClusterId}; join that cluster, or delete the etcd keys under {EtcdStore.DefaultPrefix}");
        }
        return await EtcdStore.CreateAsync(client,
            new StoreIdentity(Guid.NewGuid().ToString("N")[..16], StoreIdentity.Next(0, time.GetUtcNow())), [], cancel: cancel);
    }

    private static SocketsHttpHandler Handler(DaemonOptions options)
    {
        if (options.StoreCa is not { } ca)
            return new SocketsHttpHandler { UseProxy = false };
        // Fails at once if a file cannot be read.
        ReadTls(options, ca, host: "");
        // The handler would keep its first certificate, so each connection does its own handshake with the files as they are then.
        return new SocketsHttpHandler
        {
            UseProxy = false,
            ConnectCallback = (context, cancel) =>
                ConnectAsync(context.DnsEndPoint, ReadTls(options, ca, context.DnsEndPoint.Host), cancel),
        };
    }

    private static async ValueTask<Stream> ConnectAsync(DnsEndPoint member, SslClientAuthenticationOptions tls, CancellationToken cancel)
    {
        var stream = new SslStream(await SocketStreams.ConnectAsync(member, cancel));
        try
        {
            await stream.AuthenticateAsClientAsync(tls, cancel);
            return stream;
        }
        catch
        {
            await stream.DisposeAsync();
            throw;
        }
    }

    private static SslClientAuthenticationOptions ReadTls(DaemonOptions options, string ca, string host)
    {
        try
        {
            var authorities = TrustBundle.Parse(File.ReadAllText(ca));
            var own = options.StoreCertificate is { } file ? X509Certificate2.CreateFromPemFile(file, options.StoreKey ?? file) : null;
            if (own?.NotAfter < DateTime.Now)
                throw new RegistryStoreException($"the certificate in etcd.cert expired at {own.NotAfter.ToUniversalTime():u}; renew it");
            return new SslClientAuthenticationOptions
            {
                TargetHost = host.Trim('[', ']'),
                ApplicationProtocols = [SslApplicationProtocol.Http2],
                RemoteCertificateValidationCallback = (_, certificate, chain, errors) =>
                    (errors & ~SslPolicyErrors.RemoteCertificateChainErrors) == SslPolicyErrors.None
                    && certificate is X509Certificate2 server
                    && TrustBundle.Issuer(server, authorities, [.. chain?.ChainPolicy.ExtraStore ?? [], .. authorities]) is not null,
                // Intermediate CAs in the file are sent too: etcd may know only the root.
                ClientCertificateContext = own is null ? null : SslStreamCertificateContext.Create(
                    own, [.. TrustBundle.Parse(File.ReadAllText(options.StoreCertificate!)).Skip(1)], offline: true),
            };
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException)
        {
            throw new RegistryStoreException($"etcd.ca, etcd.cert or etcd.key cannot be read: {e.Reason()}", e);
        }
    }
}
