using OverlayNet.Daemon.Http;
using static OverlayNet.Contracts.OverlayNetJson;

namespace OverlayNet.Daemon.Api;

/// <summary>The route by which a node publishes what was registered through its Consul API.</summary>
internal static class RegistrationRoutes
{
    public static ApiRoute Change { get; } = new("POST", "/v1/nodes/{id}/registrations", Access.OwnNode,
        "Internal: store a node's Consul service instances and the results of their checks", async call =>
        {
            call.MayActFor(call.Route("id"));
            var changes = await call.BodyAsync(Default.RegistrationChanges, strict: false);
            await call.AnswerAsync(await call.Registry.Registrations.ChangeAsync(call.Route("id"), changes, call.By, call.Aborted),
                Default.ListString);
        }, Default.RegistrationChanges, Default.ListString, Quiet: true);
}
