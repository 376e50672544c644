using System.Security.Cryptography.X509Certificates;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Http;

/// <summary>A caller with a valid certificate that the registry neither has admitted nor has removed.</summary>
/// <param name="Node">What its certificate says.</param>
internal sealed record LostNode(Node Node, RegistryCopy Copy)
{
    /// <summary>
    /// Reads an agent's watch request; null for any other. A copy without a history is from managers of an earlier release, which kept
    /// no record of removals, so its node may well have been removed.
    /// </summary>
    public static LostNode? Of(HttpContext context, string dc)
    {
        if (AgentGeneration.CopyOf(context.Request) is not { Position.History: not null } copy
            || context.Connection is not { ClientCertificate: { } certificate } connection
            || CertificateSubject.Of(certificate) is not { } subject
            || certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().FirstOrDefault() is not { } names
            || names.EnumerateDnsNames().FirstOrDefault() is not { } name
            || names.EnumerateIPAddresses().FirstOrDefault() is not { } address)
            return null;
        return new(new Node { Id = subject.NodeId, Name = name, Address = address, ApiPort = connection.LocalPort, Dc = dc }, copy);
    }
}
