namespace OverlayNet.Dns.Answer;

/// <summary>What this server would answer to a redirected query that it leaves to the client's own resolver.</summary>
internal enum WithheldAnswer
{
    /// <summary>Nothing from its own tables: the name is external.</summary>
    None,

    /// <summary>NXDOMAIN for a single label.</summary>
    UnknownLabel,

    /// <summary>A node's address. A container on another network of the client may have the same name, and comes first.</summary>
    Node,
}
