using System.Net;
using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Diagnosis;

/// <summary>A listener from the configuration that could not be opened, as status and doctor report it.</summary>
/// <param name="Key">The setting, such as <c>metrics.listen</c>.</param>
internal sealed record ListenerFailure(string Key, IPEndPoint Address, string Reason)
{
    public const string Check = "daemon.listeners";

    public PartStatus Part => new() { Name = Key, Ok = false, LastError = $"cannot listen on {Address}: {Reason}", Detail = Remedy };

    public Finding Finding => new()
    {
        Severity = "error",
        Check = Check,
        Object = Key,
        Message = $"cannot listen on {Address}",
        Evidence = Reason,
        Remedy = Remedy,
    };

    private string Remedy => $"free the port (see 'ss -ltnp') or set {Key} to another address, then restart the daemon";
}
