using System.Net;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Kernel.Netlink;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Diagnosis.Trace;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Checks;

/// <summary>Who has which address: containers that lost theirs, two with one, resolvers that are not ours.</summary>
internal static class AddressChecks
{
    public static IEnumerable<Diagnosed> Run(CheckupInput input) => input.Networks.SelectMany(network => (IEnumerable<Diagnosed>)
        [.. Judge(network), .. network.Local.Where(local => local.Reading is not null)
            .SelectMany(local => Files(input.Node.Snapshot, local.Endpoint, network.Network))]);

    public static IEnumerable<Diagnosed> Judge(NetworkView network)
    {
        var owners = new Dictionary<IPAddress, string>();
        foreach (var endpoint in network.Local.Select(local => local.Endpoint).Concat(network.Remote)
            .Concat(network.Own is null ? [] : [network.Own]))
        {
            foreach (var address in Both(endpoint))
                owners.TryAdd(address, endpoint.Kind == EndpointKind.Node ? "a node" : endpoint.Name);
        }
        foreach (var gateway in new[] { network.Network.Gateway4, network.Network.Gateway6 }.OfType<IPAddress>())
            owners[gateway] = "the gateway";
        foreach (var (endpoint, reading) in network.Local)
        {
            if (reading is null)
                continue;
            var own = Both(endpoint).ToHashSet();
            foreach (var address in own.Where(address => reading.Having(address) is null && endpoint.State != EndpointState.Starting))
            {
                yield return DoctorChecks.AddressMissing.Diagnose(endpoint.Name,
                    $"the endpoint's address {address} is missing from its network namespace",
                    $"{endpoint.Netns}", $"ip -n {Path.GetFileName(endpoint.Netns)} addr " +
                        $"add {address}/{Text.Number(Length(network, address))} dev {endpoint.Interface}",
                    reading.Link(endpoint.Interface) is { } link
                        ? () => Give(endpoint.Netns, link.Index, address, Length(network, address))
                        : null);
            }
            // The link it is attached by: on others it may have what it likes.
            if (own.Select(reading.Having).FirstOrDefault(link => link is not null) is not { } attached)
                continue;
            foreach (var entry in reading.Addresses.Where(
                entry => entry.Interface == attached.Index && !own.Contains(entry.Address) && owners.ContainsKey(entry.Address)))
            {
                yield return DoctorChecks.AddressDuplicate.Diagnose(entry.Address.ToString(),
                    $"{endpoint.Name} uses {entry.Address} in network {network.Network.Name}, but that address belongs " +
                        $"to {owners[entry.Address]}, so two MAC addresses answer for one IP address",
                    $"{entry.Address}/{Text.Number(entry.PrefixLength)} on {attached.Name} ({attached.Mac}) in {endpoint.Netns}",
                    $"ip -n {Path.GetFileName(endpoint.Netns)} addr " +
                        $"del {entry.Address}/{Text.Number(entry.PrefixLength)} dev {attached.Name}")
                    .Concerning(Subjects.Endpoint(endpoint.Name), Subjects.Endpoint(owners[entry.Address]));
            }
        }
    }

    private static IEnumerable<Diagnosed> Files(RegistrySnapshot snapshot, Endpoint endpoint, Network network)
    {
        ForeignServer Ask(IPAddress server)
        {
            using var netns = NamespaceReading.Open(endpoint.Netns);
            return DnsProbe.AskForeignServer(netns, server, snapshot.ClusterDomain);
        }
        return [.. Resolver(endpoint, network, ContainerFiles.ResolvConf(endpoint), Ask),
            .. Hosts(endpoint, snapshot, ContainerFiles.Hosts(endpoint))];
    }

    /// <summary>Names of the container's networks that its own hosts file gives to somebody else.</summary>
    /// <param name="hosts">Null: not known.</param>
    public static IEnumerable<Diagnosed> Hosts(Endpoint endpoint, RegistrySnapshot snapshot, string? hosts)
    {
        if (hosts is null)
            yield break;
        var members = snapshot.Endpoints.Where(other => other.NetworkId == endpoint.NetworkId && other.Kind == EndpointKind.Container)
            .ToList();
        var named = members.Select(member => (member.Name, Addresses: Both(member)))
            .Concat(snapshot.Services.Where(service => service.NetworkId == endpoint.NetworkId).Select(service => (service.Name,
                Addresses: new[] { service.Vip4, service.Vip6 }.OfType<IPAddress>()
                    .Concat(members.Where(member => member.Serves(service.Id)).SelectMany(Both)))));
        foreach (var name in named.GroupBy(entry => entry.Name, StringComparer.OrdinalIgnoreCase))
        {
            var right = name.SelectMany(entry => entry.Addresses).ToHashSet();
            if (ContainerFiles.Find(hosts, name.Key) is { } address && !right.Contains(address) && !IPAddress.IsLoopback(address))
            {
                yield return DoctorChecks.EndpointHosts.Diagnose(endpoint.Name,
                    $"the container's hosts file maps {name.Key} to {address}, which overrides the cluster's DNS record",
                    $"the cluster's DNS has {string.Join(", ", right)}",
                    $"remove the line from {ContainerFiles.DirectoryOf(endpoint)}/hosts");
            }
        }
    }

    /// <param name="resolvConf">Null: not known.</param>
    /// <param name="ask">Asks a name server that is not ours for the cluster's names.</param>
    public static IEnumerable<Diagnosed> Resolver(Endpoint endpoint, Network network, string? resolvConf, Func<IPAddress,
        ForeignServer> ask)
    {
        var ours = NodeResolver.AddressesIn(network);
        if (TraceWalk.Resolver(endpoint.Name, resolvConf, ours, ask) is not { Ok: false } hop)
            yield break;
        var file = $"/etc/netns/{Path.GetFileName(endpoint.Netns)}/resolv.conf";
        yield return DoctorChecks.EndpointResolver.Diagnose(endpoint.Name, hop.Message, hop.Evidence, hop.Remedy!, () =>
        {
            var kept = File.ReadAllLines(file).Where(line => !line.TrimStart().StartsWith("nameserver", StringComparison.Ordinal));
            var servers = new[] { network.Gateway4, network.Gateway6 }.OfType<IPAddress>().Select(address => $"nameserver {address}");
            FileOps.Write(file, string.Concat(servers.Concat(kept).Select(line => line + "\n")), FileOps.Public);
        });
    }

    private static IEnumerable<IPAddress> Both(Endpoint endpoint) => new[] { endpoint.Address4, endpoint.Address6 }.OfType<IPAddress>();

    private static int Length(NetworkView network, IPAddress address) =>
        (address.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork ? network.Network.Subnet4 : network.Network.Subnet6)
            ?.PrefixLength ?? 0;

    private static void Give(string path, int link, IPAddress address, int length)
    {
        using var netns = NamespaceReading.Open(path);
        using var socket = NetlinkSocket.Open(NetlinkProtocol.Route, netns);
        new RouteAddresses(socket).Replace(
            new LinkAddress { Interface = link, Address = address, PrefixLength = length, Flags = AddressFlags.NoDad });
    }
}
