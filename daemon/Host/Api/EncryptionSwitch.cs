using OverlayNet.Contracts;
using OverlayNet.Daemon.Http;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Api;

/// <summary>Waits for the nodes after a network's encryption was turned on or off: one that misses it keeps the old setting.</summary>
internal static class EncryptionSwitch
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(15), Pause = TimeSpan.FromMilliseconds(50);

    /// <returns>Null: every node has confirmed the network's setting.</returns>
    public static async Task<ErrorBody?> ConfirmAsync(ApiCall call, Network network)
    {
        var (time, heartbeats) = (call.Services.Time, call.Registry.Heartbeats);
        for (var begun = time.GetTimestamp(); heartbeats.NotConfirming(network) is [_, ..] nodes;)
        {
            // Before waiting, because the caller may give up and try again.
            await heartbeats.SetUnconfirmedAsync(network, true, call.Aborted);
            if (time.GetElapsedTime(begun) >= Timeout)
                return Unconfirmed(network, nodes);
            await Task.Delay(Pause, time, call.Aborted);
        }
        await heartbeats.SetUnconfirmedAsync(network, false, call.Aborted);
        return null;
    }

    private static ErrorBody Unconfirmed(Network network, List<string> nodes) => new()
    {
        Code = "encryption-unconfirmed",
        Field = "encrypted",
        Value = network.Encrypted ? "true" : "false",
        Message = $"network '{network.Name}' is set to {(network.Encrypted ? "encrypted" : "unencrypted")}, but these nodes have not " +
            $"confirmed it and may {(network.Encrypted ? "still send its traffic unencrypted" : "be cut off")}: {Names.Some(nodes)}",
        Remedy = "start their daemons or see 'overlaynet status' there, then check again with " +
            $"'overlaynet network update --encrypted{(network.Encrypted ? "" : "=false")} {network.Name}'",
    };
}
