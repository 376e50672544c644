namespace OverlayNet.Daemon.Registry;

/// <summary>What a node says of its identity with each heartbeat.</summary>
/// <param name="Trust">Hash of the set of CAs it trusts, its etcd included; empty: not said.</param>
/// <param name="Issuer">Fingerprint of the CA of its certificate.</param>
public readonly record struct NodeTrust(string Trust, string Issuer);
