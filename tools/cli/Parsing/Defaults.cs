using OverlayNet.Contracts;

namespace OverlayNet.Tools.Parsing;

/// <summary>Objects with nothing but their initial values, from which help texts take the defaults that the daemon applies.</summary>
internal static class Defaults
{
    public static InitRequest Init { get; } = new();

    public static HealthCheck Health { get; } = new();

    public static Service Service { get; } = new() { Id = "", Name = "", NetworkId = "" };

    public static EndpointCreateRequest Endpoint { get; } = new() { Id = "", Name = "", NodeId = "", Network = "" };

    public static FloatingVip Vip { get; } = new() { Id = "", Name = "", Addresses = [], Vrid = 0, Interface = "" };

    public static VipTrack Track { get; } = new() { Target = "" };
}
