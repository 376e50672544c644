namespace OverlayNet.Daemon.Consul;

/// <summary>An answer outside 2xx, in Consul's form: a status and a line of text.</summary>
internal sealed class ConsulException(int status, string message) : Exception(message)
{
    public int Status { get; } = status;

    /// <summary>Clients keep what they have and try again.</summary>
    public static ConsulException NoLeader() => new(StatusCodes.Status500InternalServerError, "No cluster leader");

    public static ConsulException Denied(string reason) => new(StatusCodes.Status403Forbidden, $"Permission denied: {reason}");

    public static ConsulException UnknownService(string id) => new(StatusCodes.Status404NotFound,
        $"Unknown service ID \"{id}\". Ensure that the service ID is passed, not the service name, " +
        "to the agent of the instance's own node.");
}
