using Microsoft.AspNetCore.Http.Features;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;
using OverlayNet.Daemon.Security;

namespace OverlayNet.Daemon.Http;

/// <summary>
/// One request's entry in the audit log: who did what, at which revision, and with what result. Reads and frequent internal requests are
/// recorded only if access was denied.
/// </summary>
internal sealed class AuditTrail
{
    private const int MaxTargetLength = 512;
    private readonly HttpContext _context;
    private readonly ApiRoute _route;
    private readonly ApiServices _services;
    private readonly string? _user;

    public AuditTrail(HttpContext context, ApiRoute route, ApiServices services)
    {
        (_context, _route, _services) = (context, route, services);
        // Now, because the caller's process may be gone once it has its answer.
        _user = services.Audit is not null && IsChange ? context.Features.Get<LocalCallerFeature>()?.User() : null;
        context.Features.Set(this);
    }

    /// <summary>What the request's path does not say, such as the file of a restore.</summary>
    public string? Detail { get; set; }

    private bool IsChange => _route is { Method: not "GET", Quiet: false };

    /// <param name="code">Of the refusal; null: there was none.</param>
    public void Record(int status, string? code = null)
    {
        var isDenied = status is StatusCodes.Status401Unauthorized or StatusCodes.Status403Forbidden or StatusCodes.Status410Gone;
        if (_services.Audit is not { } audit || !(IsChange || isDenied))
            return;
        var revision = _context.Response.Headers[Protocol.RevisionHeader] is [{ } text, ..] && long.TryParse(text, out var written)
            ? written
            : 0;
        var target = _context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        var outcome = $"{Names.Text(status)}{(code is null ? "" : $" {code}")} by {Caller()} " +
            $"from {_context.Connection.RemoteIpAddress?.ToString() ?? "local"}";
        audit.Append(StateFiles.EventLog.AuditKind, _route.Method, target[..Math.Min(target.Length, MaxTargetLength)],
            string.Join(", ", new[] { outcome, _user, Detail }.OfType<string>()), revision);
    }

    private string Caller()
    {
        if (_context.Features.Get<LocalCallerFeature>() is not null)
            return "local";
        if (PeerSecrets.PeerOf(_services.Current, _context.Request.Headers.Authorization) is { } peer)
            return $"peer {peer.Name}";
        return _context.Connection.ClientCertificate is { } certificate && CertificateSubject.Of(certificate) is { } subject
            ? $"node {_services.Current.Nodes.GetValueOrDefault(subject.NodeId)?.Name ?? subject.NodeId}"
            : "anonymous";
    }
}
