using OverlayNet.Contracts;
using OverlayNet.Daemon.Agent;
using OverlayNet.Daemon.Managers;

namespace OverlayNet.Daemon.Api;

/// <summary>What the node's own routes do with it: its membership begins and ends here.</summary>
internal interface INodeControl : ILocalNode
{
    /// <summary>False: the daemon hangs and should be restarted.</summary>
    bool Alive { get; }

    /// <exception cref="RegistryException">409: this node is not a member.</exception>
    NodeServices Services { get; }

    StatusReport Status();

    /// <summary>The parts that <see cref="Status"/> lists.</summary>
    IReadOnlyList<PartStatus> Parts();

    DoctorReport Doctor();

    FirewallReport Firewall();

    /// <summary>The page of <c>/metrics</c>.</summary>
    string Metrics();

    /// <summary>The manager of this node.</summary>
    /// <exception cref="RegistryException">409: it is none.</exception>
    ManagerPart RequireManager();

    /// <summary>Reads the configuration file again, and applies what needs no restart.</summary>
    /// <exception cref="RegistryException">400: the configuration is invalid, and nothing has changed.</exception>
    Task<ReloadReport> ReloadAsync(CancellationToken cancellation);

    /// <summary>Makes this node the first of a new cluster.</summary>
    /// <returns>False: there was nothing to do.</returns>
    Task<bool> InitAsync(InitRequest request, CancellationToken cancellation);

    /// <summary>Joins a cluster through one of its managers.</summary>
    /// <returns>False: there was nothing to do.</returns>
    Task<bool> JoinAsync(JoinClusterRequest request, CancellationToken cancellation);

    /// <summary>Ends the membership and takes everything of it out of the kernel and off the disk. What speaks against it is said before
    /// anything is changed.</summary>
    /// <param name="force">Also as the only manager of other nodes, or when no manager answers.</param>
    /// <param name="warn">Told what the operator must know afterwards, or null.</param>
    /// <returns>What is left to do elsewhere; null: nothing.</returns>
    /// <exception cref="RegistryException">Refused; the node is a member as before.</exception>
    Task<ErrorBody?> LeaveAsync(bool force, Action<string?> warn, CancellationToken cancellation);

    /// <summary>Puts a backup in the place of this manager's registry, or makes this machine, a member of nothing, the first manager of the
    /// cluster in the backup.</summary>
    Task<StepsReport> RestoreAsync(RestoreRequest request, CancellationToken cancellation);
}
