using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>A change of an endpoint's state that health decided.</summary>
/// <param name="EndpointId">The real server's id: an endpoint's, or that of one of its further services.</param>
/// <param name="From">What it was decided on; when the endpoint is in another state by now, nothing is changed.</param>
/// <param name="SinceUnixMs">What <see cref="Endpoint.StateSinceUnixMs"/> becomes.</param>
/// <param name="Ejected">It goes because clients fare badly with it.</param>
public sealed record HealthChange(string EndpointId, EndpointState From, EndpointState To, int RampEighths, long SinceUnixMs, string Reason,
    bool Ejected = false)
{
    /// <summary>An endpoint after this change of one of its backends.</summary>
    internal Endpoint ApplyTo(Endpoint endpoint, Backend backend) => backend.Id == endpoint.Id
        ? endpoint with { State = To, RampEighths = RampEighths, StateSinceUnixMs = SinceUnixMs }
        : endpoint with
        {
            FurtherServices = [.. endpoint.FurtherServices.Select(further => further.ServiceId == backend.ServiceId
                ? further with { State = To, RampEighths = RampEighths, StateSinceUnixMs = SinceUnixMs }
                : further)],
        };
}
