using System.Net;
using System.Net.Sockets;
using System.Text;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Health.Probers;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Loops;
using static OverlayNet.Contracts.RegisteredCheck;

namespace OverlayNet.Daemon.Consul;

/// <summary>Runs a check once, and judges its result as Consul does.</summary>
/// <param name="container">Null: the check runs on the host.</param>
internal sealed class CheckProbe(CheckDefinition check, CheckedContainer? container)
{
    private const int MaxBody = 4000, MaxRedirects = 10;

    private Uri Target => check.Target!;

    /// <summary>Without credentials and the query, since every client of the catalog can read it.</summary>
    private string Subject => check.Type switch
    {
        CheckDefinition.Http => $"HTTP {check.Method} {Target.Scheme}://{Target.Authority}{Target.AbsolutePath}",
        CheckDefinition.Tcp => $"TCP connect {Target.Authority}",
        _ => $"{check.Type} check {check.Target?.Authority}".TrimEnd(),
    };

    public async Task<(string Status, string Output)> RunAsync(CancellationToken stop)
    {
        using var timeout = stop.WithTimeout(check.Timeout);
        try
        {
            return await (check.Type switch
            {
                CheckDefinition.Script => ScriptAsync(timeout.Token),
                CheckDefinition.Http => HttpAsync(timeout.Token),
                _ => SocketAsync(timeout.Token),
            });
        }
        catch (Exception e) when (!stop.IsCancellationRequested)
        {
            return (Critical, $"{Subject}: {(timeout.IsCancellationRequested ? "timed out" : e.GetBaseException().Message)}");
        }
    }

    private async Task<(string, string)> ScriptAsync(CancellationToken cancel)
    {
        var (code, output) = await ExecProber.ExecuteAsync(check.Command!, container?.OwnNetns, cancel);
        return (code switch { 0 => Passing, 1 => Warning, _ => Critical }, output);
    }

    private async Task<(string, string)> SocketAsync(CancellationToken cancel)
    {
        using var socket = await ConnectAsync(Target.IdnHost, Target.Port, cancel);
        var result = check.Type switch
        {
            CheckDefinition.Grpc => await StreamProbers.GrpcAsync(Target.AbsolutePath.TrimStart('/'), socket, cancel),
            CheckDefinition.Udp => await UdpProber.ExchangeAsync(new HealthCheck(), socket, cancel),
            _ => ProbeResult.Pass,
        };
        return result!.Outcome == CheckOutcome.Pass ? (Passing, $"{Subject}: Success") : (Critical, $"{Subject}: {result.Reason}");
    }

    private async Task<(string, string)> HttpAsync(CancellationToken cancel)
    {
        using var client = new HttpMessageInvoker(new SocketsHttpHandler
        {
            UseProxy = false,
            AllowAutoRedirect = !check.DisableRedirects && container is null,
            MaxAutomaticRedirections = MaxRedirects,
            ActivityHeadersPropagator = null,
            SslOptions = { RemoteCertificateValidationCallback = check.SkipVerify ? (_, _, _, _) => true : null },
            ConnectCallback = async (to, _) =>
                new NetworkStream(await ConnectAsync(to.DnsEndPoint.Host.Trim('[', ']'), to.DnsEndPoint.Port, cancel), ownsSocket: true),
        });
        using var request = Request();
        using var response = await client.SendAsync(request, cancel);
        var code = (int)response.StatusCode;
        var output = FormattableString.Invariant($"{Subject}: {code} {response.ReasonPhrase}");
        // Any caller may register a check for a container, and must not read its pages that way.
        if (container is null)
            output += $" Output: {await BodyAsync(response, cancel)}";
        var passes = code / 100 == 2 || (code / 100 == 3 && container is not null && !check.DisableRedirects);
        return (passes ? Passing : response.StatusCode == HttpStatusCode.TooManyRequests ? Warning : Critical, output);
    }

    private static async Task<string> BodyAsync(HttpResponseMessage response, CancellationToken cancel)
    {
        try
        {
            var (body, buffer) = (await response.Content.ReadAsStreamAsync(cancel), new byte[MaxBody]);
            return Encoding.UTF8.GetString(buffer, 0, await body.ReadAtLeastAsync(buffer, MaxBody, throwOnEndOfStream: false, cancel));
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            // The status code decides.
            return "";
        }
    }

    private HttpRequestMessage Request()
    {
        var request = new HttpRequestMessage(new HttpMethod(check.Method), Target)
        {
            Content = check.Body is null ? null : new ByteArrayContent(Encoding.UTF8.GetBytes(check.Body)),
            Headers = { ConnectionClose = true },
        };
        foreach (var (name, values) in check.Headers)
        {
            if (!request.Headers.TryAddWithoutValidation(name, values))
                (request.Content ??= new ByteArrayContent([])).Headers.TryAddWithoutValidation(name, values);
        }
        var credentials = Convert.ToBase64String(Encoding.UTF8.GetBytes(Uri.UnescapeDataString(Target.UserInfo)));
        // The Host header also gives the TLS server name.
        (string Name, string? Value)[] defaults = [("Host", check.ServerName), ("User-Agent", "Consul Health Check"),
            ("Accept", "text/plain, text/*, */*"), ("Authorization", credentials.Length > 0 ? $"Basic {credentials}" : null)];
        foreach (var (name, value) in defaults.Where(one => one.Value is not null && !request.Headers.NonValidated.Contains(one.Name)))
            request.Headers.TryAddWithoutValidation(name, value);
        return request;
    }

    /// <summary>Tries each address in turn: a server on localhost may listen in only one family.</summary>
    private async Task<Socket> ConnectAsync(string host, int port, CancellationToken cancel)
    {
        IPAddress[] addresses = container is not null ? [container.Address]
            : !IPAddress.TryParse(host, out var literal) ? await System.Net.Dns.GetHostAddressesAsync(host, cancel)
            : literal.Equals(IPAddress.Any) || literal.Equals(IPAddress.IPv6Any) ? [IPAddress.Loopback, IPAddress.IPv6Loopback]
            : [literal];
        SocketException? first = null;
        foreach (var address in addresses.OrderBy(address => address.AddressFamily))
        {
            try
            {
                return await ConnectAsync(new IPEndPoint(address, port), cancel);
            }
            catch (SocketException e)
            {
                first ??= e;
            }
        }
        throw first ?? new SocketException((int)SocketError.HostNotFound);
    }

    private async Task<Socket> ConnectAsync(IPEndPoint target, CancellationToken cancel)
    {
        Socket Open() => check.Type == CheckDefinition.Udp ? new(target.AddressFamily, SocketType.Dgram, ProtocolType.Udp)
            : new(target.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        using var netns = container is null ? null : NetworkNamespace.Open(container.NetworkNetns);
        var socket = netns is null ? Open() : netns.Run(Open);
        try
        {
            if (container?.Source is { } source)
                socket.Bind(new IPEndPoint(source, 0));
            await socket.ConnectAsync(target, cancel);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}

/// <param name="Source">The node's address in the container's network.</param>
/// <param name="NetworkNetns">The path of the namespace from which network checks connect.</param>
/// <param name="OwnNetns">The path of the namespace in which scripts run.</param>
internal sealed record CheckedContainer(IPAddress Address, IPAddress? Source, string NetworkNetns, string OwnNetns);
