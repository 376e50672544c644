using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Contracts.Input;
using OverlayNet.Tools.Files;
using OverlayNet.Vip.Balancers;

namespace OverlayNet.Tools.Import.Keepalived;

/// <summary><c>virtual_server</c> with its <c>real_server</c>s: a service whose backends are no containers.</summary>
/// <param name="network">The services' network; null: one is made.</param>
internal sealed class VirtualServers(Imported into, string? network)
{
    public const string OwnNetwork = "lan";
    private const string OwnSubnet6 = "fd6c:616e::/64";

    private static readonly Dictionary<string, string> Names = new()
    {
        ["25"] = "smtp",
        ["53"] = "dns",
        ["80"] = "http",
        ["143"] = "imap",
        ["389"] = "ldap",
        ["443"] = "https",
        ["587"] = "submission",
        ["636"] = "ldaps",
        ["993"] = "imaps",
        ["1883"] = "mqtt",
        ["3306"] = "mysql",
        ["5432"] = "postgres",
        ["6379"] = "redis",
    };

    private readonly List<Front> _fronts = [];
    private readonly Dictionary<string, Statement> _seen = [];
    private readonly ImportedNames _names = new("service", into);

    /// <summary>A service, and an address that it is to answer at.</summary>
    private sealed record Front(Place Place, string Name, string Port, bool IsUdp, IPAddress Address, List<Setting?> Settings,
        List<IPEndPoint> NatServers)
    {
        public string Spec => IsUdp ? $"{Port}/udp" : Port;
    }

    public void Read(Statement tree)
    {
        foreach (var server in tree.All("virtual_server"))
        {
            var protocol = server.Last("protocol")?.Value?.ToUpperInvariant() ?? "TCP";
            var lines = server.Words is [_, "group", var group, ..]
                ? tree.Named(group, "virtual_server_group")?.Skip().Block ?? []
                : [new Statement(server.Place, [.. server.Words.Skip(1)], [])];
            into.Input.Budget.Repeat(server.Place, lines.Count);
            // Every host of a pair has the same ones.
            var key = $"{string.Join(' ', lines.SelectMany(line => line.Words))} {protocol}";
            if (!_seen.TryAdd(key, server))
            {
                if (server.Skip().Text != _seen[key].Text)
                    into.Note(server.Place, $"this virtual server differs from the one at {_seen[key].Place}", "the first one is used");
                continue;
            }
            if (protocol is not ("TCP" or "UDP"))
            {
                into.Note(server.Skip().Last("protocol")!.Place, $"services support only TCP and UDP, not {protocol}",
                    "keep this virtual server in keepalived");
                continue;
            }
            Read(server, lines, protocol == "UDP");
        }
    }

    /// <summary>Says how the services are reached, when the addresses of all instances are known.</summary>
    public void Finish(ILookup<IPAddress, VirtualRouter> routers, ClientAccess access)
    {
        if (_fronts.Count == 0)
            return;
        if (network is null)
            into.Add("networks", OwnNetwork,
                [_fronts.Any(front => front.Address.AddressFamily == AddressFamily.InterNetworkV6)
                    ? new Setting("subnet6", OwnSubnet6)
                    : null]);
        var contested = _fronts.DistinctBy(front => (front.Address, front.Spec, front.Name)).CountBy(front => (front.Address, front.Spec))
            .Where(users => users.Value > 1).Select(users => users.Key).ToHashSet();
        var taken = new HashSet<(IPAddress, string)>();
        foreach (var service in _fronts.GroupBy(front => front.Name))
        {
            var first = service.First();
            into.Input.Budget.Repeat(first.Place, service.Sum(front => (long)routers[front.Address].Count()));
            if (first.Port == "0")
                into.Note(first.Place, $"publishing all ports of {first.Address} is not supported",
                    "write a virtual_server for each port, and import again");
            into.Add("services", first.Name,
            [
                new("network", network ?? OwnNetwork),
                first.Port == "0" ? null
                    : new Setting("ports", Several: Publish([.. service.Where(IsFree)], routers, contested) ?? [first.Spec]),
                ushort.TryParse(first.Port, out var port) && port > 0
                    ? access.Of(first.Place, [.. service.Select(front => front.Address)], port, first.IsUdp, first.NatServers)
                    : null,
                .. first.Settings,
            ]);
        }

        bool IsFree(Front front)
        {
            if (taken.Add((front.Address, front.Spec)))
                return true;
            into.Note(front.Place, $"port {front.Spec} of {front.Address} belongs to an earlier virtual server", "remove one of the two");
            return false;
        }
    }

    /// <summary>Puts one service behind the floating VIPs on all of whose addresses it answers.</summary>
    /// <param name="contested">The addresses and ports that several services ask for.</param>
    /// <returns>The published ports for its other addresses; null: it has none.</returns>
    private List<string>? Publish(List<Front> service, ILookup<IPAddress, VirtualRouter> routers, HashSet<(IPAddress, string)> contested)
    {
        if (service is not [var first, ..])
            return null;
        var addresses = service.Select(front => front.Address).Where(address => !contested.Contains((address, first.Spec))).ToHashSet();
        var whole = addresses.SelectMany(address => routers[address]).Distinct().Where(one => one.Addresses.IsSubsetOf(addresses)).ToList();
        var covered = whole.SelectMany(router => router.Addresses).ToHashSet();
        whole.ForEach(router => router.Forward(first.Name, network ?? OwnNetwork, first.Spec));
        var others = service.FindAll(front => !covered.Contains(front.Address));
        if (others.Find(front => !routers.Contains(front.Address)) is { } alone)
            into.Note(alone.Place, $"no vrrp_instance has {alone.Address}, the address of this virtual server",
                $"port {alone.Port} answers on the nodes that have this address; to move it between nodes, create a floating VIP");
        return others.Count == 0 ? null : others.ConvertAll(front => $"{Host(front.Address)}:{front.Port}:{front.Spec}");
    }

    private static string Host(IPAddress address) => address.AddressFamily == AddressFamily.InterNetworkV6 ? $"[{address}]" : $"{address}";

    private void Read(Statement server, List<Statement> lines, bool isUdp)
    {
        var addresses = new List<(IPAddress Address, string Port, Place Place)>();
        foreach (var line in lines)
        {
            if (line.Words.Count == 0 || line.Keyword == "fwmark")
                into.Note(line.Place, "fwmark virtual servers are not supported", "specify an address and port instead, and import again");
            else if (Range(line.Place, line.Keyword) is { Count: > 0 } range)
                addresses.AddRange(range.Select(address => (address, line.Value ?? "0", line.Place)));
            else
                into.Note(line.Place, $"'{line.Keyword}' is not an IP address or an ascending range", "correct it, and import again");
        }
        var backends = server.All("real_server");
        if (addresses.Count == 0 || backends.Count == 0)
        {
            into.Note(server.Skip().Place, $"this virtual server has no {(backends.Count == 0 ? "real server" : "usable address")}",
                "the virtual server is not imported");
            return;
        }
        Remarks(server, backends);
        var check = BackendCheck.Of(server, backends, isUdp, into);
        var scheduler = Scheduler(server);
        var nat = NatServers(server, backends).ToList();
        var ports = addresses.ToLookup(address => address.Port);
        into.Input.Budget.Repeat(server.Place, (ports.Count - 1L) * backends.Count);
        foreach (var port in ports)
        {
            var name = NameOf(server, port.Key, isUdp, port.First().Address);
            var settings = new List<Setting?>
            {
                into.Backends(server.Place, backends.Select(Backend).OfType<string>()),
                Imported.One("scheduler", scheduler),
                // Its initial value is six minutes.
                server.Last("persistence_timeout") is { } persistence ? new Setting("affinity", persistence.Value ?? "360") : null,
            };
            settings.AddRange(check);
            _fronts.AddRange(port.Select(address => new Front(address.Place, name, port.Key, isUdp, address.Address, settings, nat)));
        }
    }

    private string? Scheduler(Statement server)
    {
        var given = server.Last("lb_algo", "lvs_sched");
        var (place, hasAffinity) = (given?.Place ?? server.Place, server.Last("persistence_timeout") is not null);
        var scheduler = into.Scheduler(place, given?.Value ?? "wlc");
        if (PathSelection.CountsConnections(scheduler ?? ""))
            into.Note(place, $"scheduler {scheduler}{(given is null ? " (keepalived's default)" : "")} cannot count the connections of " +
                $"real servers, so {(hasAffinity ? "mh (a hash of the client's address)" : "wrr (weighted round robin)")} is used instead",
                "set the weights by the servers' capacity");
        return scheduler;
    }

    private static IEnumerable<IPEndPoint> NatServers(Statement server, List<Statement> backends)
    {
        foreach (var backend in backends)
        {
            var method = (backend.Last("lb_kind", "lvs_method") ?? server.Last("lb_kind", "lvs_method"))?.Value ?? "NAT";
            if (method.Equals("NAT", StringComparison.OrdinalIgnoreCase) && LineSyntax.IsAddress(backend.Value, out var address))
                yield return new IPEndPoint(address, ushort.TryParse(backend.Words.ElementAtOrDefault(2), out var port) ? port : 0);
        }
    }

    private string NameOf(Statement server, string port, bool isUdp, IPAddress address)
    {
        var name = server.Last("virtualhost")?.Value ?? Names.GetValueOrDefault(port) ?? (port == "0" ? "all" : $"port-{port}");
        string[] choices = [name, $"{name} {(isUdp ? "udp" : "tcp")} {port}", $"{name} {address} {port}", $"{name} {_fronts.Count}"];
        return _names.Add(place: null, choices.FirstOrDefault(choice => !_names.Has(choice), name));
    }

    private string? Backend(Statement server)
    {
        if (!LineSyntax.IsAddress(server.Value, out var address))
        {
            into.Note(server.Place, $"'{server.Value}' is not an IP address", "correct the address, and import again");
            return null;
        }
        if (IPAddress.IsLoopback(address))
        {
            into.Note(server.Place, $"the real server {address} is not imported, because a loopback address cannot be a backend",
                "add each node's own address to 'backends', or let the program listen on the floating VIP");
            return null;
        }
        var port = server.Words.Count > 2 && server.Words[2] != "0" ? $":{server.Words[2]}" : "";
        return $"{Host(address)}{port}{(server.Last("weight")?.Value is { } weight and not "1" ? $",weight={weight}" : "")}";
    }

    /// <summary>Notes what changes for the real servers.</summary>
    private void Remarks(Statement server, List<Statement> backends)
    {
        into.Note(server.Place, "the real servers will see the address of a node instead of the client address",
            "adapt logs and access rules that use the source address: a rule that trusts the node would admit every client, " +
                "and a node that is a real server itself must accept the port from its interfaces oe* in its INPUT chain");
        foreach (var method in backends.Prepend(server).Select(block => block.Last("lb_kind", "lvs_method")).OfType<Statement>()
            .Where(method => !"NAT".Equals(method.Value, StringComparison.OrdinalIgnoreCase)))
            into.Note(method.Place,
                $"{method.Keyword} {method.Value} is not imported: OverlayNet forwards to each backend's own address (NAT), and replies " +
                    "return through the node",
                "make the real servers listen on their own addresses, and remove the virtual address from them after the migration");
    }

    /// <summary><c>192.0.2.1</c>, <c>192.0.2.1-9</c>, <c>2001:db8::1-f</c>, <c>192.0.2.1-192.0.2.9</c> or <c>192.0.2.8/29</c>.</summary>
    private List<IPAddress> Range(Place place, string text)
    {
        if (IPNetwork.TryParse(text, out var prefix))
            return Between(place, prefix.BaseAddress, Prefixes.At(prefix, Prefixes.LastOffset(prefix)));
        var ends = text.Split('-', 2);
        if (!LineSyntax.IsAddress(ends[0], out var first))
            return [];
        if (ends.Length == 1)
            return Between(place, first, first);
        var isSix = first.AddressFamily == AddressFamily.InterNetworkV6;
        var separator = isSix ? ':' : '.';
        var last = ends[1].Contains(separator, StringComparison.Ordinal)
            ? ends[1]
            : ends[0][..(ends[0].LastIndexOf(separator) + 1)] + ends[1];
        return IPAddress.TryParse(last, out var end) && end.AddressFamily == first.AddressFamily ? Between(place, first, end) : [];
    }

    private List<IPAddress> Between(Place place, IPAddress first, IPAddress last)
    {
        var all = Prefixes.Of(first, 0);
        var (start, end) = (Prefixes.Offset(all, first), Prefixes.Offset(all, last));
        if (end < start)
            return [];
        var count = int.CreateSaturating(end - start) + 1L;
        InputLimit.Range.Check(place, count);
        into.Input.Budget.Spend(InputLimit.Addresses, place, count);
        return [.. Enumerable.Range(0, (int)count).Select(offset => Prefixes.At(all, start + (uint)offset))];
    }
}
