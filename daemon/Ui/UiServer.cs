using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Logging.Abstractions;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Configuration;
using OverlayNet.Daemon.Http;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Ui;

/// <summary>
/// Serves the page for <c>overlaynet ui</c>. A process of its own and a client of the daemon's socket like any other: the daemon has no
/// listener for it, and the command line needs no web server.
/// </summary>
internal static partial class UiServer
{
    private const int MaxRequestBytes = 4096;

    private static readonly Dictionary<string, string> ContentTypes = new()
    {
        [".html"] = "text/html; charset=utf-8",
        [".css"] = "text/css; charset=utf-8",
        [".js"] = "text/javascript; charset=utf-8",
        [".svg"] = "image/svg+xml",
    };

    /// <summary>Ends when its standard input does, and so with the command, however that ends.</summary>
    public static async Task<int> RunAsync(UiOptions options)
    {
        var listener = UiListener.Of(options, TimeProvider.System.GetUtcNow());
        await using var app = WebHost.Build(NullLoggerFactory.Instance, kestrel => kestrel.Listen(listener.EndPoint, listen =>
        {
            kestrel.Limits.MaxRequestBodySize = MaxRequestBytes;
            if (listener.Certificate is not null)
                listen.UseHttps(listener.Certificate, https => https.ServerCertificateChain = listener.Chain);
        }));
        var gate = new UiGate(listener, token => Console.WriteLine($"{listener.Address(app.Urls.First())}?token={token}"));
        using var commands = new UiCommands(options);
        using var daemon = new HttpClient(UnixHttp.Handler(options.Socket)) { BaseAddress = new Uri("http://overlaynet/v1/") };
        // A proxy may pass the public path on, or strip it.
        app.UsePathBase(listener.PathBase);
        app.Use(gate.CheckAsync);
        app.MapGet(gate.Root + "{file=index.html}", SendFileAsync);
        app.MapGet(gate.Root + "allow-changes", context => context.Response.WriteAsync(options.AllowChanges ? "true" : "false"));
        app.MapGet(gate.Root + "v1/{**path}", context => ReadAsync(context, daemon));
        app.MapPost(gate.Root + "run", WithoutQuery(commands.RunAsync));
        app.MapPost(gate.Root + "capture", WithoutQuery(commands.CaptureAsync));
        app.MapGet(gate.Root + "capture.pcapng", commands.SendCaptureAsync);
        try
        {
            await app.StartAsync();
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            throw new ConfigurationException($"--listen '{options.Listen}': cannot start the web UI: {e.GetBaseException().Message}");
        }
        if (listener.Certificate is { } certificate)
            Console.WriteLine($"Certificate fingerprint (SHA-256): {certificate.GetCertHashString(HashAlgorithmName.SHA256)}");
        gate.Invite();
        // Ctrl-C ends the command. This process stays until then, to remove what was captured.
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, signal => signal.Cancel = true);
        await Console.OpenStandardInput().CopyToAsync(Stream.Null);
        await app.StopAsync(new CancellationToken(canceled: true));
        return 0;
    }

    /// <summary>A command is its body alone: it must not run while a parameter such as <c>?dry-run</c> is ignored.</summary>
    private static RequestDelegate WithoutQuery(RequestDelegate run) => context => context.Request.Query.Count == 0
        ? run(context)
        : UiGate.RefuseAsync(context.Response, "this request takes no query parameters; remove them", StatusCodes.Status400BadRequest);

    private static async Task SendFileAsync(HttpContext context)
    {
        var name = (string)context.Request.RouteValues["file"]!;
        await using var file = typeof(UiServer).Assembly.GetManifestResourceStream(name);
        context.Response.ContentType = ContentTypes.GetValueOrDefault(Path.GetExtension(name));
        await (file?.CopyToAsync(context.Response.Body)
            ?? UiGate.RefuseAsync(context.Response, "no such file", StatusCodes.Status404NotFound));
    }

    private static async Task ReadAsync(HttpContext context, HttpClient daemon)
    {
        var (path, response, aborted) = ((string?)context.Request.RouteValues["path"] ?? "", context.Response, context.RequestAborted);
        if (!Readable().IsMatch(path))
        {
            await UiGate.RefuseAsync(response, "this API path is not available through the web UI");
            return;
        }
        try
        {
            using var answer = await daemon.GetAsync(path + context.Request.QueryString, HttpCompletionOption.ResponseHeadersRead, aborted);
            (response.StatusCode, response.ContentType) = ((int)answer.StatusCode, "application/json");
            if (answer.Headers.TryGetValues("Warning", out var warnings))
                response.Headers.Warning = warnings.ToArray();
            if (path == "snapshot")
                await response.WriteAsync(VrrpPassword().Replace(await answer.Content.ReadAsStringAsync(aborted), "$1"), aborted);
            else
                await answer.Content.CopyToAsync(response.Body, aborted);
        }
        catch (HttpRequestException) when (!response.HasStarted)
        {
            await UiGate.RefuseAsync(response, "the daemon is not responding: check 'systemctl status overlaynetd'",
                StatusCodes.Status502BadGateway);
        }
    }

    /// <summary>Not every GET: some of them give join tokens.</summary>
    [GeneratedRegex(@"^(status|snapshot|events|vip-explain|tunnel|peering|reachability|policy/flows|services/\w+/(backends|traffic))\z")]
    private static partial Regex Readable();

    [GeneratedRegex("""("authPass":")(?:[^"\\]|\\.)*""")]
    private static partial Regex VrrpPassword();
}
