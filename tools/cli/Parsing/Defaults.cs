using OverlayNet.Contracts;

namespace OverlayNet.Tools.Parsing;

/// <summary>Objects with nothing but their initial values, from which help texts take the defaults that the daemon applies.</summary>
internal static class Defaults
{
    public static InitRequest Init { get; } = new();

    public static EndpointCreateRequest Endpoint { get; } = new() { Id = "", Name = "", NodeId = "", Network = "" };
}
