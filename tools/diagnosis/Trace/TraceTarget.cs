using System.Net;
using System.Net.Sockets;
using OverlayNet.Contracts;
using OverlayNet.Kernel;
using OverlayNet.Tools.Diagnosis.Readings;
using OverlayNet.Tools.Output;

namespace OverlayNet.Tools.Diagnosis.Trace;

/// <summary>Where a trace goes: a name or an address, and a port.</summary>
/// <param name="Address">Null: <paramref name="Name"/> has to be looked up.</param>
/// <param name="Port">0: the first port of the service, else an echo request.</param>
internal sealed record TraceTarget(string Name, IPAddress? Address, int Port)
{
    /// <summary>Reads <c>NAME[:PORT]</c>, <c>A.B.C.D[:PORT]</c>, <c>X:Y::Z</c> or <c>[X:Y::Z]:PORT</c>.</summary>
    /// <exception cref="CommandFailure">It is none of these.</exception>
    public static TraceTarget Parse(string text)
    {
        var (name, port) = PortSyntax.SplitHost(text, out var problem) ?? throw Wrong(text, problem);
        // An IPv6 address needs brackets before a port.
        if (AddressSyntax.TryParse(name, out var address) && (port == 0 || !name.Contains(':') || text[0] == '['))
            return new TraceTarget(name, address.Unmapped(), port);
        // 253 octets are what fits a message (RFC 1035 section 2.3.4).
        if (name.Length is 0 or > 253 || name.Split('.').Any(label => label.Length > 63)
            || name.Any(c => char.IsWhiteSpace(c) || c is ':' or '/' or '[' or ']'))
            throw Wrong(text, $"'{name}' is neither a DNS name nor an IP address");
        return new TraceTarget(name, null, port);
    }

    private static CommandFailure Wrong(string text, string why) =>
        new(ExitCodes.BadInput, $"NAME[:PORT] '{text}': {why}",
            "use a name, an IPv4 address or an [IPv6 address], optionally followed by :PORT (1-65535), such as web:80");
}

/// <summary>What is at an address: the VIP of a service, an endpoint, or nothing of ours.</summary>
/// <param name="Backends">Those in this cluster that get new connections.</param>
internal sealed record TraceDestination(IPAddress Address, Service? Service, IReadOnlyList<Backend> Backends)
{
    /// <summary>Too few backends are healthy, so the load balancer also uses the unhealthy ones.</summary>
    public bool InPanic { get; init; }

    /// <summary>The service's backends in peer clusters.</summary>
    public IReadOnlyList<Backend> InPeers { get; init; } = [];

    /// <summary>Backends that the registry would use and this node does not, each with the reason.</summary>
    public IReadOnlyList<(Backend Backend, string Reason)> Avoided { get; init; } = [];

    /// <summary>All of the service's backends in this cluster, whatever their state.</summary>
    private IReadOnlyList<Backend> Own { get; init; } = [];

    /// <param name="nodeId">The client's node, which a service may prefer.</param>
    public static TraceDestination Of(RegistrySnapshot snapshot, string networkId, IPAddress address, string nodeId = "")
    {
        if (snapshot.Services.FirstOrDefault(
            service => service.NetworkId == networkId && (address.Equals(service.Vip4) || address.Equals(service.Vip6))) is { } service)
        {
            var backends = ServiceBackends.Of(snapshot, service).SeenFrom(nodeId);
            return new TraceDestination(address, service,
                [.. backends.Eligible.Where(backend => backend.Remote is null && backends.SkippedBy(backend) != address.AddressFamily)
                    .OrderBy(backend => backend.Name, StringComparer.Ordinal)])
            {
                InPanic = backends.InPanic,
                Own = backends.Own.All,
                InPeers = [.. backends.All.Where(backend => backend.Remote is not null)],
            };
        }
        return new TraceDestination(address, null, [.. snapshot.Endpoints.Where(endpoint => endpoint.NetworkId == networkId)
            .Select(endpoint => new Backend(endpoint)).Where(backend => backend.Addresses.Contains(address))]);
    }

    /// <summary>The backends that this node uses. Where its own view differs from the registry, its load balancer decides.</summary>
    public TraceDestination AsRoutedBy(NodeReachability reachability, BalancerReading reading)
    {
        if (!reading.Known)
            return this;
        bool IsUsed(Backend backend) => AddressOf(backend) is { } address && reading.Servers.ContainsKey(address);
        string? Reason(Backend backend) => IsUsed(backend) || AddressOf(backend) is null ? null
            : reachability.PathTo(backend) is not PathState.Up and var state
                ? $"the overlay path to {backend.NodeName} {NodeReachability.Describe(state)}"
            : reachability.IsOverridden(backend) ? "this node has found that it has ended or fails its health check"
            : null;
        var unused = Backends.Select(backend => (Backend: backend, Reason: Reason(backend))).Where(one => one.Reason is not null).ToList();
        // A backend that the registry has as failed may have recovered, and a node that prefers its own may have none left.
        var more = Own.Any(reachability.IsOverridden) ? Own.Where(IsUsed).ExceptBy(Backends.Select(one => one.Id), one => one.Id) : [];
        return this with
        {
            Backends = [.. Backends.Except(unused.Select(one => one.Backend)), .. more],
            Avoided = [.. unused.Select(one => (one.Backend, one.Reason!))],
        };
    }

    public IPAddress? AddressOf(Backend backend) =>
        Address.AddressFamily == AddressFamily.InterNetwork ? backend.Address4 : backend.Address6;
}
