namespace OverlayNet.Contracts.Routes;

/// <summary>Who may use a route.</summary>
public enum Access
{
    /// <summary>Without a certificate too.</summary>
    Anyone,

    /// <summary>Every member.</summary>
    Read,

    /// <summary>A worker for what is about itself (the handler checks), managers and local callers for all.</summary>
    OwnNode,

    /// <summary>Managers and local callers.</summary>
    Manage,

    /// <summary>Only at the node's own unix socket.</summary>
    Local,

    /// <summary>Managers of a cluster that is a peer.</summary>
    Peer,
}
