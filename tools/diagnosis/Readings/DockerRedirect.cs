using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;

namespace OverlayNet.Tools.Diagnosis.Readings;

/// <summary>Whether a Docker container's DNS queries are redirected to this node's resolver.</summary>
internal static class DockerRedirect
{
    public const string Problem = "the container's DNS queries are not redirected to this node's resolver, so service names do not " +
        "resolve or bypass the service";

    public const string Remedy = "start overlaynetd, which installs the redirect within seconds; if it is running, see the 'dns' row " +
        "of 'overlaynet status', and check that no program in the container flushes the nftables ruleset";

    // As the daemon labels endpoints of Docker's containers (daemon/State/Snapshots/RuntimeLabels.cs).
    private const string DockerEndpoint = "overlaynet.docker.endpoint";

    /// <returns>What is missing. Null: nothing, or this is not a running Docker container.</returns>
    public static string? Missing(Endpoint endpoint)
    {
        if (!endpoint.Labels.ContainsKey(DockerEndpoint) || endpoint.State == EndpointState.Starting)
            return null;
        try
        {
            using var netns = NamespaceReading.Open(endpoint.Netns);
            using var kernel = NfTables.Open(netns);
            var table = new NfTable(NfFamily.IPv4, DockerDns.Table);
            return OwnedTable.Exists(kernel, table) && kernel.Rules(table, "output").Count > 0
                ? null
                : $"{table} in {endpoint.Netns} is missing or empty";
        }
        catch (KernelException)
        {
            // The container has ended meanwhile.
            return null;
        }
    }
}
