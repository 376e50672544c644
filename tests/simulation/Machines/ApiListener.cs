using System.Net;
using System.Security.Cryptography.X509Certificates;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Hosting;
using OverlayNet.Daemon.Http;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Machines;

/// <summary>In place of Kestrel: gives requests to the daemon's own routes and request handler.</summary>
/// <param name="routes">Gives what the daemon serves right now, each with the services that it is answered from.</param>
internal sealed class ApiListener(IPAddress address, ProcessLife life, Func<IEnumerable<(ApiRoute Route, ApiServices Services)>> routes)
    : IServiceProvider, IHostApplicationLifetime
{
    private CancellationTokenSource _stopping = new();

    public ProcessLife Life => life;

    public CancellationToken ApplicationStarted => default;

    public CancellationToken ApplicationStopping => _stopping.Token;

    public CancellationToken ApplicationStopped => default;

    /// <summary>Ends the open streams, as a restart of the listener does.</summary>
    public void StopApplication() => Interlocked.Exchange(ref _stopping, new()).Cancel();

    public object? GetService(Type serviceType) => serviceType == typeof(IHostApplicationLifetime) ? this : null;

    /// <param name="from">Null: the unix socket.</param>
    /// <returns>Null: the response was lost on its way.</returns>
    public async Task<HttpResponseMessage?> AnswerAsync(HttpRequestMessage request, IPAddress? from, X509Certificate2? certificate,
        Connection connection, CancellationToken cancel)
    {
        var context = ContextOf(request, connection);
        (context.Connection.RemoteIpAddress, context.Connection.ClientCertificate) = (from, certificate);
        if (from is null)
            context.Features.Set(new LocalCallerFeature(default));
        _ = ServeAsync(context, connection);
        await connection.Started.WaitAsync(cancel);
        if (!connection.IsIntact)
            return null;
        var response = new HttpResponseMessage((HttpStatusCode)context.Response.StatusCode)
        {
            RequestMessage = request,
            Content = connection.Content,
        };
        foreach (var (name, values) in context.Response.Headers)
            response.Headers.TryAddWithoutValidation(name, values.ToString());
        return response;
    }

    /// <returns>False: the path is not the route's.</returns>
    private static bool Match(ApiRoute route, HttpRequest request)
    {
        ReadOnlySpan<char> path = request.Path.Value, pattern = route.Path;
        if (route.Method != request.Method || path.Count('/') != pattern.Count('/'))
            return false;
        request.RouteValues.Clear();
        var actual = path.Split('/');
        foreach (var range in pattern.Split('/'))
        {
            actual.MoveNext();
            if (pattern[range] is ['{', .. var name, '}'])
                request.RouteValues[name.ToString()] = Uri.UnescapeDataString(path[actual.Current]);
            else if (!pattern[range].SequenceEqual(path[actual.Current]))
                return false;
        }
        return true;
    }

    private DefaultHttpContext ContextOf(HttpRequestMessage request, Connection connection)
    {
        var context = new DefaultHttpContext { RequestServices = this, RequestAborted = connection.Aborted };
        var uri = request.RequestUri!;
        (context.Request.Method, context.Request.Path, context.Request.QueryString) =
            (request.Method.Method, uri.AbsolutePath, new(uri.Query));
        foreach (var (name, values) in request.Headers.NonValidated)
            context.Request.Headers[name] = values.ToString();
        context.Request.Body = request.Content?.ReadAsStream() ?? Stream.Null;
        (context.Connection.LocalIpAddress, context.Connection.LocalPort) = (address, Lan.ApiPort);
        context.Response.Body = connection.Server;
        context.Features.Set<IHttpUpgradeFeature>(new Upgrade(context, connection));
        return context;
    }

    private async Task ServeAsync(HttpContext context, Connection connection)
    {
        using var reset = life.Ended.Register(() => connection.Finish(new IOException("connection reset")));
        try
        {
            if (routes().FirstOrDefault(one => Match(one.Route, context.Request)) is ({ } route, { } services))
                await RequestHandler.HandleAsync(context, route, services);
            else
                context.Response.StatusCode = StatusCodes.Status404NotFound;
            connection.Finish();
        }
        catch (Exception e)
        {
            connection.Finish(new IOException("connection reset", e));
        }
    }

    private sealed class Upgrade(HttpContext context, Connection connection) : IHttpUpgradeFeature
    {
        public bool IsUpgradableRequest => true;

        public Task<Stream> UpgradeAsync()
        {
            context.Response.StatusCode = StatusCodes.Status101SwitchingProtocols;
            connection.Start();
            return Task.FromResult(connection.Server);
        }
    }
}
