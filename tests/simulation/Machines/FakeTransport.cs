using System.Net;
using System.Security.Cryptography.X509Certificates;
using OverlayNet.Daemon.Security;
using OverlayNet.Simulation.Time;

namespace OverlayNet.Simulation.Machines;

/// <summary>Carries one daemon's requests over the <see cref="Lan"/>.</summary>
internal sealed class FakeTransport(Lan lan, Machine machine, ProcessLife life) : INodeTransport
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(3);

    public HttpMessageHandler ToManagers() => new Handler((request, cancel) => SendAsync(request, needsManager: true, cancel));

    public HttpMessageHandler ToMembers() => new Handler((request, cancel) => SendAsync(request, needsManager: false, cancel));

    public HttpMessageHandler ToAnyone() => new Handler((request, cancel) => SendAsync(request, needsManager: null, cancel));

    public async Task<X509Certificate2?> CertificateAtAsync(Uri address, CancellationToken cancel)
    {
        await life.Alive;
        return lan.At(address.Host) is { Listener: not null } target && Lan.IsOpen(machine, target, address.Port)
            ? new X509Certificate2(target.Identity!.Current.Certificate)
            : null;
    }

    public async Task<bool> IsListeningAsync(IPAddress address, int port, CancellationToken cancel)
    {
        await life.Alive;
        return lan.At(address.ToString()) is { } target && Lan.IsOpen(machine, target, port)
            && (port == Lan.ApiPort ? target.Listener is not null : target.Etcd is { ExitReason: null });
    }

    /// <param name="needsManager">Null: no certificate is shown or checked.</param>
    private async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, bool? needsManager, CancellationToken cancel)
    {
        await life.Alive;
        if (machine.Latency > TimeSpan.Zero)
            await Task.Delay(machine.Latency, life, cancel);
        var target = lan.At(request.RequestUri!.Host);
        if (!Lan.IsOpen(machine, target, Lan.ApiPort))
        {
            await Task.Delay(ConnectTimeout, life, cancel);
            throw new HttpRequestException(HttpRequestError.ConnectionError, "the connection timed out");
        }
        if (target!.Listener is not { } listener)
            throw new HttpRequestException(HttpRequestError.ConnectionError, "connection refused");
        var (own, other) = (needsManager is null ? null : machine.Identity!.Current, target.Identity!.Current);
        if (own is not null && !(lan.Accepts(own, other, needsManager!.Value) && lan.Accepts(other, own, needsManager: false)))
            throw new HttpRequestException(HttpRequestError.SecureConnectionError, "a certificate was refused");
        var connection = new Connection(() => !life.IsOver && Lan.IsOpen(machine, target, Lan.ApiPort), () => !listener.Life.IsOver);
        try
        {
            var response = await listener.AnswerAsync(request, machine.Address, own?.Certificate, connection, cancel);
            await life.Alive;
            return response ?? throw new HttpRequestException(HttpRequestError.ResponseEnded, "the response ended prematurely");
        }
        catch
        {
            connection.Abort();
            throw;
        }
    }

    private sealed class Handler(Func<HttpRequestMessage, CancellationToken, Task<HttpResponseMessage>> send) : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            send(request, cancellationToken);
    }
}
