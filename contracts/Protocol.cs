using System.Reflection;

namespace OverlayNet.Contracts;

/// <summary>What every message between nodes carries.</summary>
public static class Protocol
{
    /// <summary>
    /// Raised when a message changes in a way an older peer would misread (docs/develop/decisions/mixed-versions.md says which do); peers
    /// of
    /// version N and N-1 work together.
    /// </summary>
    /// <remarks>No constant: it would be copied into every program that is compiled against it.</remarks>
    public static int Version => 1;

    /// <summary>The release, such as 0.1.0.</summary>
    public static string Release { get; } =
        typeof(Protocol).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion.Split('+')[0] ?? "0";

    /// <summary>HTTP header with <see cref="Version"/>, of requests and of answers.</summary>
    public const string Header = "X-OverlayNet-Protocol";

    /// <summary>HTTP header of a request that a node passes on for a person: what is unknown in it is a mistake, not news.</summary>
    public const string ForwardedHeader = "X-OverlayNet-Forwarded";

    /// <summary>The registry revision that an answer comes from; in an agent's <c>GET /v1/watch</c>, that of its copy.</summary>
    public const string RevisionHeader = "X-OverlayNet-Revision";

    /// <summary>
    /// HTTP header of reads: <c>fresh</c> (everything acknowledged before the request is in the answer: a majority has confirmed it),
    /// <c>copy</c> (a worker's copy, which follows a manager) or <c>stale</c> (it may be behind: no majority, or no manager).
    /// </summary>
    public const string ReadHeader = "X-OverlayNet-Read";

    /// <summary>Whether a peer of that version can be talked with.</summary>
    public static bool Understands(int version) => Math.Abs(version - Version) <= 1;

    /// <summary>
    /// In the Upgrade header of <c>GET /v1/watch</c>: the agent sends its heartbeats on the same connection, one JSON object a line. A
    /// manager that does not know the word answers with the plain stream.
    /// </summary>
    public const string WatchWithHeartbeats = "overlaynet-watch";

    /// <summary>Begins a line of such a stream that answers a heartbeat. With nothing behind it: ask by POST, and hear why not.</summary>
    public const char HeartbeatAnswer = '!';

    /// <summary>The code of a Warning header (RFC 7234 section 5.5) whose text the CLI shows to the operator.</summary>
    public const int OperatorWarning = 199;

    /// <summary>The name of the peer that a request is for: a manager passes it on.</summary>
    public const string DcHeader = "X-OverlayNet-Dc";

    /// <summary>In the answer to <c>GET /v1/ca</c>: the manager knows witnesses, and would not take one for an ordinary manager.</summary>
    public const string WitnessHeader = "X-OverlayNet-Witness";

    /// <summary>In the answer to <c>GET /v1/ca</c>: the manager lets a member join again under its present identity.</summary>
    public const string RejoinHeader = "X-OverlayNet-Rejoin";

    /// <summary>The incarnation of the sender's registry, in an agent's requests and in a manager's answers to them.</summary>
    public const string GenerationHeader = "X-OverlayNet-Generation";

    /// <summary>In an agent's <c>GET /v1/watch</c>: its <see cref="WatchMessage.History"/>, and the names of its managers.</summary>
    public const string HistoryHeader = "X-OverlayNet-History", ManagersHeader = "X-OverlayNet-Managers";

    /// <summary>In the same request: the agent's <see cref="RegistryCopy.Configuration"/>.</summary>
    public const string ConfigurationHeader = "X-OverlayNet-Configuration";
}
