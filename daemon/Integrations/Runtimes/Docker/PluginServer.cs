using System.Net.Sockets;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;
using OverlayNet.Kernel;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>Who keeps a network in Docker's view: one Docker, or swarm mode for all of its nodes.</summary>
internal enum PluginScope
{
    Local,
    Global,
}

/// <summary>
/// Serves Docker's plugin protocol (moby: pkg/plugins) on a unix socket: POST /Subject.Method with a JSON body and an answer
/// in JSON; an error is a 500 with <c>{"Err": "..."}</c>. Docker 20.10 sends an empty Host header and no Content-Type.
/// </summary>
internal sealed partial class PluginServer : IAsyncDisposable
{
    private const int MaxBody = 1 << 20;
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(1);
    private readonly string _path;
    private readonly Func<DockerRuntime> _runtime;
    private readonly PluginScope _scope;
    private readonly Task _ready;
    private readonly ILogger _logger;
    private readonly WebApplication _app;

    private PluginServer(string path, PluginScope scope, Task ready, Func<DockerRuntime> runtime, ILoggerFactory loggers)
    {
        _ready = ready;
        _path = path;
        _scope = scope;
        _runtime = runtime;
        _logger = loggers.CreateLogger<PluginServer>();
        _app = WebHost.Build(loggers, kestrel =>
        {
            kestrel.ListenLocal(path);
            kestrel.Limits.MaxRequestBodySize = MaxBody;
        });
        _app.Run(HandleAsync);
    }

    /// <param name="ready">Requests wait for it.</param>
    /// <param name="runtime">What answers for the cluster; throws a refusal while the node is in none.</param>
    /// <exception cref="IOException">Another daemon serves the socket, or it cannot be made.</exception>
    public static async Task<PluginServer> StartAsync(string path, PluginScope scope, Task ready, Func<DockerRuntime> runtime,
        ILoggerFactory loggers)
    {
        if (Answers(path))
            throw new IOException(
                $"socket {path} is in use by another daemon; set docker.plugin to another path, or to off");
        FileOps.CreateDirectory(Path.GetDirectoryName(path)!, FileOps.PublicDirectory);
        var server = new PluginServer(path, scope, ready, runtime, loggers);
        await server._app.StartAsync();
        return server;
    }

    public async ValueTask DisposeAsync()
    {
        await _app.StopAsync(StopTimeout);
        await _app.DisposeAsync();
        File.Delete(_path);
    }

    private static bool Answers(string path)
    {
        using var probe = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            probe.Connect(new UnixDomainSocketEndPoint(path));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private async Task HandleAsync(HttpContext context)
    {
        var method = context.Request.Path.Value?.TrimStart('/') ?? "";
        try
        {
            await _ready.WaitAsync(context.RequestAborted);
            using var body = new MemoryStream();
            await context.Request.Body.CopyToAsync(body, context.RequestAborted);
            // What Docker has asked for is finished even when it no longer waits: it asks again, or undoes it, by the same ids.
            var answer = await DispatchAsync(method, body.ToArray(), context.Features.Get<LocalCallerFeature>()!.Pid);
            Log.Answered(_logger, method);
            await WriteAsync(context, StatusCodes.Status200OK, answer);
        }
        catch (RegistryException e) when (e.Error.Code == "not-a-member" && IsTeardown(method))
        {
            // What Docker wants removed went with the membership: see DockerCleanup.
            await WriteAsync(context, StatusCodes.Status200OK, Json(new EmptyResponse(), PluginJson.Default.EmptyResponse));
        }
        catch (RegistryException e)
        {
            Log.Refused(_logger, method, e.Message);
            await FailAsync(context, e.Error.Remedy is { } remedy ? $"{e.Message} ({remedy})" : e.Message);
        }
        catch (JsonException e)
        {
            Log.Refused(_logger, method, e.Reason());
            await FailAsync(context, $"{method}: the request body is not a valid libnetwork request: {e.Reason()}");
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            Log.Failed(_logger, e, method);
            await FailAsync(context, $"{method}: {e.Reason()} (see 'overlaynet doctor' and the daemon's log)");
        }
    }

    private async Task<byte[]> DispatchAsync(string method, byte[] body, int caller)
    {
        var json = PluginJson.Default;
        switch (method)
        {
            case "Plugin.Activate":
                return Json(new ActivateResponse(_scope == PluginScope.Local ? ["NetworkDriver", "IpamDriver"] : ["NetworkDriver"]),
                    json.ActivateResponse);
            case "NetworkDriver.GetCapabilities":
                return Json(new CapabilitiesResponse(_scope == PluginScope.Local ? "local" : "global", "global"),
                    json.CapabilitiesResponse);
            case "IpamDriver.GetDefaultAddressSpaces":
                return Json(new AddressSpacesResponse(IpamDriver.AddressSpace, IpamDriver.AddressSpace), json.AddressSpacesResponse);
            case "IpamDriver.RequestPool":
                return Json(_runtime().Ipam.RequestPool(Read(body, json.RequestPoolRequest)), json.RequestPoolResponse);
            case "IpamDriver.RequestAddress":
                return Json(await _runtime().Driver.RequestAddressAsync(Read(body, json.RequestAddressRequest)),
                    json.RequestAddressResponse);
            case "IpamDriver.ReleaseAddress":
                await _runtime().Ipam.ReleaseAddressAsync(Read(body, json.ReleaseAddressRequest));
                break;
            case "NetworkDriver.AllocateNetwork":
                return Json(await _runtime().Swarm.AllocateNetworkAsync(Read(body, json.AllocateNetworkRequest)),
                    json.AllocateNetworkResponse);
            case "NetworkDriver.FreeNetwork":
                await _runtime().Swarm.FreeNetworkAsync(Read(body, json.NetworkRequest));
                break;
            case "NetworkDriver.CreateNetwork":
                await _runtime().Driver.CreateNetworkAsync(Read(body, json.CreateNetworkRequest), _scope);
                break;
            case "NetworkDriver.DeleteNetwork":
                await _runtime().Driver.DeleteNetworkAsync(Read(body, json.NetworkRequest));
                break;
            case "NetworkDriver.CreateEndpoint":
                return Json(await _runtime().Driver.CreateEndpointAsync(Read(body, json.CreateEndpointRequest)),
                    json.CreateEndpointResponse);
            case "NetworkDriver.Join":
                return Json(await _runtime().Driver.JoinAsync(Read(body, json.JoinEndpointRequest), caller), json.JoinEndpointResponse);
            case "NetworkDriver.Leave":
                await _runtime().Driver.LeaveAsync(Read(body, json.EndpointRequest));
                break;
            case "NetworkDriver.DeleteEndpoint":
                await _runtime().Driver.DeleteEndpointAsync(Read(body, json.EndpointRequest));
                break;
            case "NetworkDriver.EndpointOperInfo":
                return Json(_runtime().Driver.OperInfo(Read(body, json.EndpointRequest)), json.OperInfoResponse);
            // Nothing to be done: a pool lives as long as its network, ports published by Docker are Docker's, and other
            // nodes are known from the registry.
            case "IpamDriver.GetCapabilities":
            case "IpamDriver.ReleasePool":
            case "NetworkDriver.ProgramExternalConnectivity":
            case "NetworkDriver.RevokeExternalConnectivity":
            case "NetworkDriver.DiscoverNew":
            case "NetworkDriver.DiscoverDelete":
                break;
            default:
                throw Refuse.Invalid("unknown-method", "method", method, "the OverlayNet driver does not implement this method",
                    "use Docker Engine 20.10 or newer");
        }
        return Json(new EmptyResponse(), json.EmptyResponse);
    }

    private static bool IsTeardown(string method) =>
        method is "NetworkDriver.Leave" or "NetworkDriver.DeleteEndpoint" or "NetworkDriver.DeleteNetwork" or "IpamDriver.ReleaseAddress";

    private static T Read<T>(byte[] body, JsonTypeInfo<T> type) =>
        JsonSerializer.Deserialize(body, type) ?? throw new JsonException("the body is null");

    private static byte[] Json<T>(T answer, JsonTypeInfo<T> type) => JsonSerializer.SerializeToUtf8Bytes(answer, type);

    private static Task FailAsync(HttpContext context, string message) =>
        WriteAsync(context, StatusCodes.Status500InternalServerError, Json(new ErrorResponse(message), PluginJson.Default.ErrorResponse));

    private static async Task WriteAsync(HttpContext context, int status, byte[] body)
    {
        context.Response.StatusCode = status;
        context.Response.ContentType = "application/vnd.docker.plugins.v1.2+json";
        context.Response.ContentLength = body.Length;
        await context.Response.Body.WriteAsync(body, context.RequestAborted);
    }

    private static partial class Log
    {
        [LoggerMessage(1, LogLevel.Debug, "docker: driver request {Method} received")]
        public static partial void Answered(ILogger logger, string method);

        [LoggerMessage(2, LogLevel.Warning, "docker: driver request {Method} refused: {Reason}")]
        public static partial void Refused(ILogger logger, string method, string reason);

        [LoggerMessage(3, LogLevel.Error, "docker: driver request {Method} failed")]
        public static partial void Failed(ILogger logger, Exception exception, string method);
    }
}
