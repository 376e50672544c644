using OverlayNet.Contracts;

namespace OverlayNet.Daemon.Registry;

/// <summary>What a witness may be and do. A node is a witness from its join until its removal. Pure.</summary>
internal static class WitnessRules
{
    private const string Code = "node-witness";

    /// <summary>Which manager does a job that needs the nodes' own network: by id, with witnesses last.</summary>
    public static Comparer<Node> DutyOrder { get; } =
        Comparer<Node>.Create((a, b) => a?.Witness != b?.Witness ? a?.Witness == false ? -1 : 1 : string.CompareOrdinal(a?.Id, b?.Id));

    /// <param name="role">Of the join token.</param>
    /// <param name="hasOwnStore">The managers run etcd themselves.</param>
    /// <exception cref="RegistryException">The cluster cannot take a witness with this token.</exception>
    public static void CheckJoin(Snapshot snapshot, NodeRole role, bool hasOwnStore)
    {
        if (role != NodeRole.Manager)
            throw Refuse.Invalid("witness-token", "token", "worker",
                "a witness is a manager and holds the CA key, so it needs a manager token",
                "get one with 'overlaynet token show manager' on a manager");
        if (!hasOwnStore)
            throw Refuse.Invalid("witness-external-store", "witness", "true",
                "this cluster uses an external etcd, in which a witness would have no vote",
                "add a member to that etcd instead, or leave --witness out");
        NewCapabilities.RequireFeature(snapshot, NewCapabilities.VipMigrationFeature, "witness", "leave --witness out");
    }

    /// <exception cref="RegistryException">A rebuilt host joins as another kind of node than it was.</exception>
    public static void CheckRejoin(Node before, Node after)
    {
        if (before.Witness != after.Witness)
            throw Refuse.Conflict(Code, "witness", after.Witness ? "true" : "false",
                $"node '{before.Name}' is already in the cluster, and is {(before.Witness ? "a" : "not a")} witness",
                $"join {(before.Witness ? "with --witness and a manager token" : "without --witness")}, " +
                    $"or first run 'overlaynet node rm --force {before.Name}' on a manager");
    }

    /// <param name="problem">Continues "the node is a witness, which".</param>
    /// <exception cref="RegistryException">The node is a witness.</exception>
    public static void RefuseWitness(Node node, string problem, string remedy)
    {
        if (node.Witness)
            throw Refuse.Conflict(Code, "node", node.Name, $"the node is a witness, which {problem}", remedy);
    }

    /// <inheritdoc cref="RefuseWitness"/>
    public static void RefuseContainers(Node node) => RefuseWitness(node, "carries no containers",
        "start the container on another node, or run 'overlaynet leave' on the witness and join it again without --witness");

    /// <summary>Drops the facts that would restrict subnets, or that would give the witness host access or a tunnel.</summary>
    public static HeartbeatRequest WithoutDataPlane(HeartbeatRequest heartbeat) =>
        heartbeat with { HostRoutes = [], Lans = null, NameServers = [], HostNetworks = [], Tunnel = null };
}
