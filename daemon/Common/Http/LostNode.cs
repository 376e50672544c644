using System.Globalization;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Http;

/// <summary>A caller with a valid certificate that the registry neither has nor has removed.</summary>
/// <param name="Node">What its certificate says.</param>
/// <param name="Copy">Where its copy of the registry is.</param>
/// <param name="Managers">The names of the managers in that copy.</param>
internal sealed record LostNode(Node Node, RegistryPosition Copy, IReadOnlyList<string> Managers)
{
    /// <summary>
    /// Reads an agent's watch request; null for any other. A copy without a history is from managers of an earlier release, which kept
    /// no record of removals, so its node may well have been removed.
    /// </summary>
    public static LostNode? Of(HttpContext context, string dc)
    {
        var request = context.Request;
        if (request.Headers[Protocol.HistoryHeader] is not [{ Length: > 0 } history]
            || !long.TryParse(request.Query["incarnation"], CultureInfo.InvariantCulture, out var incarnation)
            || !long.TryParse(request.Query["from"], NumberStyles.None, CultureInfo.InvariantCulture, out var revision)
            || context.Connection is not { ClientCertificate: { } certificate } connection
            || CertificateSubject.Of(certificate) is not { } subject
            || certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().FirstOrDefault() is not { } names
            || names.EnumerateDnsNames().FirstOrDefault() is not { } name
            || names.EnumerateIPAddresses().FirstOrDefault() is not { } address)
            return null;
        return new(new Node { Id = subject.NodeId, Name = name, Address = address, ApiPort = connection.LocalPort, Dc = dc },
            new RegistryPosition(incarnation, revision, history), AgentGeneration.ManagersOf(request));
    }
}
