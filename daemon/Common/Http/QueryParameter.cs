namespace OverlayNet.Daemon.Http;

/// <summary>A query parameter that a route accepts.</summary>
/// <param name="Meaning">For the OpenAPI document.</param>
/// <param name="IsFlag">Its value must be a boolean.</param>
/// <param name="IsList">It can be repeated, and its route checks each value.</param>
internal sealed record QueryParameter(string Name, string Meaning, bool IsFlag = false, bool IsList = false);
