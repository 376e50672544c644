using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>A listener from the configuration whose address is not available, as status and doctor report it.</summary>
/// <param name="Key">The setting, such as <c>metrics.listen</c>.</param>
internal sealed record ListenerFailure(string Key, IPEndPoint Address, string Reason)
{
    public static readonly DoctorCheck Check = DoctorChecks.DaemonListeners;

    public PartStatus Part => new() { Name = Key, Ok = false, LastError = $"cannot listen on {Address}: {Reason}", Detail = Remedy };

    public Finding Finding => Check.Found(Key, $"cannot listen on {Address}", Reason, Remedy);

    private string Remedy => $"set {Key} to a free port on an address of this host (see 'ss -ltnp'), then restart the daemon";
}
