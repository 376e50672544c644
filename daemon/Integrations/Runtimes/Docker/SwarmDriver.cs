using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Daemon.Registry;

namespace OverlayNet.Daemon.Runtimes.Docker;

/// <summary>
/// What swarm mode asks of a driver of global scope, on the swarm's leader: the network is made once, and the options answered
/// here come to every node's <see cref="NetworkDriver.CreateNetworkAsync"/>. Addresses are the swarm's to give.
/// </summary>
internal sealed class SwarmDriver(IRuntimeNode agent)
{
    public async Task<AllocateNetworkResponse> AllocateNetworkAsync(AllocateNetworkRequest request)
    {
        var options = request.Options ?? [];
        // A new leader allocates every network again. One that exists keeps working, even with options that were once ignored.
        var network = Find(request.NetworkID) ?? await CreateAsync(request, options);
        return new AllocateNetworkResponse(new Dictionary<string, string>(options) { [IpamDriver.NetworkOption] = network.Id });
    }

    public async Task FreeNetworkAsync(NetworkRequest request)
    {
        if (Find(request.NetworkID) is { } network)
            await agent.Registry.DeleteNetworkAsync(network.Id, CancellationToken.None);
    }

    /// <summary>Swarm assigns addresses in turn, so that it reaches ours sooner or later unless its range ends before them.</summary>
    /// <returns>Null: it cannot, or Docker does not say.</returns>
    public static string? RangeProblem(DockerNetwork docker, Network network) =>
        network is { Subnet4: { } subnet, IpRange4: { } ours } && docker.IPAM?.Config?.Find(pool => pool.Subnet == $"{subnet}") is { } pool
        && Prefixes.Overlap(Prefixes.Parse(pool.IPRange ?? "") is var (address, length) ? Prefixes.Of(address, length) : subnet, ours)
            ? $"Swarm will also assign addresses in {ours}, which has the node addresses and service VIPs, and those containers will " +
                $"not start; create the network with --ip-range {Prefixes.Of(subnet.BaseAddress, subnet.PrefixLength + 1)}"
            : null;

    private Network? Find(string swarmId) => agent.Cluster.Current.Networks.Values
        .FirstOrDefault(known => known.Labels.GetValueOrDefault(RuntimeLabels.SwarmNetwork) == swarmId);

    private async Task<Network> CreateAsync(AllocateNetworkRequest request, Dictionary<string, string> options)
    {
        try
        {
            var wanted = NetworkCreateOptions.All(request.NetworkID, options, request.IPv4Data, request.IPv6Data);
            var (network, revision) = await agent.Registry.CreateNetworkAsync(wanted with
            {
                IpRange = Prefixes.Parse(wanted.Subnet!) is var (address, length) ? LastQuarter(Prefixes.Of(address, length)) : null,
                Labels = new() { [RuntimeLabels.SwarmNetwork] = request.NetworkID },
            }, CancellationToken.None);
            await agent.Cluster.WaitForAsync(revision, CancellationToken.None);
            return network;
        }
        catch (RegistryException e)
        {
            // Swarm allocates after 'docker network create' has returned, and writes a refusal only to dockerd's log.
            agent.Events.Append("docker", "network-refused", options.GetValueOrDefault(IpamDriver.NetworkOption) ?? request.NetworkID,
                $"{e.Message} ({e.Error.Remedy})");
            throw;
        }
    }

    /// <summary>Node addresses and service VIPs come from the end of the subnet. See <see cref="RangeProblem"/>.</summary>
    private static string LastQuarter(IPNetwork subnet) =>
        Prefixes.Of(Prefixes.At(subnet, Prefixes.LastOffset(subnet)), subnet.PrefixLength + 2).ToString();
}
