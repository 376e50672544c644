namespace OverlayNet.Contracts;

/// <summary>The connections from one node's clients to a service.</summary>
/// <param name="Backends">Null: the node did not answer, or its release cannot.</param>
public sealed record NodeTraffic(string Node, IReadOnlyList<BackendTraffic>? Backends);

/// <summary>The counters of a <see cref="BackendReport"/>.</summary>
public sealed record BackendTraffic(string Endpoint, long LiveFlows, long? Connections);
