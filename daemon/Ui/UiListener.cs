using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Ui;

/// <summary>Where the page is served. Beyond the loopback interface always with TLS.</summary>
/// <param name="Host">For the address that is printed.</param>
internal sealed record UiListener(IPEndPoint EndPoint, string Host, X509Certificate2? Certificate)
{
    /// <exception cref="ConfigurationException">An option cannot be taken.</exception>
    public static UiListener Of(UiOptions options, DateTimeOffset now)
    {
        var listen = options.Listen ?? "127.0.0.1:0";
        if (!Uri.TryCreate($"tcp://{listen}", UriKind.Absolute, out var uri) || uri is not { Port: >= 0, PathAndQuery: "/" }
            || AddressOf(uri.IdnHost) is not { } address)
            throw new ConfigurationException(
                $"--listen '{listen}': expected HOST:PORT with an address of this host, such as 192.0.2.1:8443");
        var host = address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any) ? System.Net.Dns.GetHostName() : uri.Host;
        return new UiListener(new IPEndPoint(address, uri.Port), host,
            options.Certificate is { } file ? Read(file) : IPAddress.IsLoopback(address) ? null : SelfSigned(host, now));
    }

    private static IPAddress? AddressOf(string host)
    {
        try
        {
            return IPAddress.TryParse(host, out var address) ? address : System.Net.Dns.GetHostAddresses(host).FirstOrDefault();
        }
        catch (SocketException)
        {
            return null;
        }
    }

    private static X509Certificate2 Read(string file)
    {
        try
        {
            return X509Certificate2.CreateFromPemFile(file);
        }
        catch (Exception e) when (e is IOException or CryptographicException or ArgumentException or UnauthorizedAccessException)
        {
            throw new ConfigurationException($"--certificate '{file}': cannot read a PEM certificate and private key: {e.Reason()}");
        }
    }

    private static X509Certificate2 SelfSigned(string host, DateTimeOffset now)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var (request, names) = (new CertificateRequest("CN=OverlayNet", key, HashAlgorithmName.SHA256), new SubjectAlternativeNameBuilder());
        if (IPAddress.TryParse(host, out var address))
            names.AddIpAddress(address);
        else
            names.AddDnsName(host);
        request.CertificateExtensions.Add(names.Build());
        return request.CreateSelfSigned(now.AddDays(-1), now.AddYears(1));
    }
}
