using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Agent;

/// <summary>This node as a request finds it: a member of a cluster at one moment, of none at the next.</summary>
internal interface ILocalNode
{
    /// <summary>The newest registry this node knows; null: it has never had one, which is not the same as an empty one.</summary>
    Snapshot? Known { get; }

    /// <summary>For requests to managers by name; 409 when this node is no member.</summary>
    HttpClient PeerHttp { get; }

    /// <summary>For requests to any other node; 409 when this node is no member.</summary>
    HttpClient NodeHttp { get; }

    /// <exception cref="RegistryException">409: this node is not a member.</exception>
    NodeContext RequireMember();
}
