namespace OverlayNet.Dns.Answer;

/// <summary>What this server would answer to a redirected query whose answer depends on the client's other networks.</summary>
internal enum WithheldAnswer
{
    /// <summary>Nothing from its own tables: the name is external.</summary>
    None,

    /// <summary>NXDOMAIN for a single label, or a provisional reverse name. Any name that the client's resolver finds is better.</summary>
    UnknownLabel,

    /// <summary>A node's address. A container on another network of the client may have the same name, and comes first.</summary>
    Node,

    /// <summary>An overlay container's records. A <see cref="DnsNeighbour"/> may have the same name, and comes first.</summary>
    Container,

    /// <summary>The outside MX records of a container's alias. Docker's resolver says that its own names have none.</summary>
    MailOfAlias,

    /// <summary>NXDOMAIN in the cluster's domain, for a client that does not have its own name yet. That may be the name.</summary>
    OwnName,
}
